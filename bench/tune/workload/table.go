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
	table := [][]string{{"#", "Records/s", "p99 ms", "Held", "Broker CPU (us)", "Client CPU (us)", "Stored B", "Between nodes B",
		"Fetched B", "Settings"}}
	for i, row := range r.rows() {
		table = append(table, []string{strconv.Itoa(i + 1), figure(row.Rate), figure(row.P99Ms), fmt.Sprintf("%d/%d", row.held, row.trials),
			figure(row.CPUMicros), figure(row.ClientCPUMicros), figure(row.StoredBytes), figure(row.ReplicatedBytes),
			figure(row.FetchedBytes), r.name(row.Candidate)})
	}
	return table
}

// Comparison returns the headings and then the user's settings beside the recommended ones, or nil if there are none. The figures
// are per record, and come from the pairs alone, because those of the search favour its winner.
func (r *Report) Comparison() [][]string {
	var table [][]string
	add := func(name string, trials []search.Trial) {
		f := search.Typical(trials)
		table = append(table, []string{name, figure(trials[0].Rate), figure(f.P99Ms), figure(f.CPUMicros), figure(f.StoredBytes),
			figure(f.ReplicatedBytes), figure(f.FetchedBytes)})
	}

	if r.Outcome == search.Confirmed {
		starts, bests := sides(r.Pairs)
		add("your settings", starts)
		add("recommended", bests)
	}
	if other := r.repartitioned(); other != nil {
		starts, bests := sides(other.Pairs)
		if table == nil {
			add("your settings", starts)
		}
		add("with "+partitionsOf(other.Best), bests)
	}
	if table == nil {
		return nil
	}
	headings := []string{"Per record", "Records/s", "p99 ms", "Broker CPU (us)", "Stored B", "Between nodes B", "Fetched B"}
	return slices.Insert(table, 0, headings)
}

func sides(pairs []search.Pair) (starts, bests []search.Trial) {
	for _, p := range pairs {
		starts = append(starts, p.Start)
		bests = append(bests, p.Best)
	}
	return starts, bests
}

// Conditions says what the table's figures are, and how they were measured.
func (r *Report) Conditions() string {
	layout := (&bench.Result{Brokers: r.Brokers, Replicas: r.Replicas}).Layout()
	return fmt.Sprintf("%s; %s. Medians of trials of %v; CPU time and bytes are per record, and those stored are not yet at rest.",
		r.Settings.Load(), layout, r.Settings.Duration)
}
