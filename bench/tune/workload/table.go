package workload

import (
	"fmt"
	"slices"
	"strconv"

	"millrace/bench"
	"millrace/bench/tune/search"
)

// row is the medians of a candidate's trials at one rate.
type row struct {
	search.Trial
	held, trials int
}

// rows returns a row for each candidate and rate, in the order of their first trials.
func (r *Report) rows() []row {
	var rows []row
	for i, t := range r.Trials {
		same := func(other search.Trial) bool { return other.Candidate == t.Candidate && other.Rate == t.Rate }
		if slices.IndexFunc(r.Trials, same) < i {
			continue
		}
		trials := slices.DeleteFunc(slices.Clone(r.Trials), func(other search.Trial) bool { return !same(other) })
		t.Figures = search.Typical(trials)
		rows = append(rows, row{Trial: t, held: r.held(trials), trials: len(trials)})
	}
	return rows
}

// Table returns the headings and then the medians of each candidate. CPU times and bytes are per record.
func (r *Report) Table() [][]string {
	table := [][]string{{"#", "Records/s", "p99 ms", "Held", "Broker CPU (us)", "Client CPU (us)", "Stored B", "Fetched B", "Settings"}}
	for i, row := range r.rows() {
		table = append(table, []string{strconv.Itoa(i + 1), figure(row.Rate), figure(row.P99Ms), fmt.Sprintf("%d/%d", row.held, row.trials),
			figure(row.CPUMicros), figure(row.ClientCPUMicros), figure(row.StoredBytes), figure(row.FetchedBytes), r.name(row.Candidate)})
	}
	return table
}

// Conditions says what the table's figures are, and how they were measured.
func (r *Report) Conditions() string {
	layout := (&bench.Result{Brokers: r.Brokers, Replicas: r.Replicas}).Layout()
	return fmt.Sprintf("%s; %s. Medians of trials of %v; CPU time and bytes are per record.", r.Settings.Load(), layout, r.Settings.Duration)
}
