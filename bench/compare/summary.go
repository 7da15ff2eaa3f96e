package compare

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"millrace/bench"
)

// namedMax is the number of figures that a sentence of the summary names.
const namedMax = 4

// summary returns three sentences: the load, where A did better, and where it did worse.
func (r *Report) summary() []string {
	if r.Rounds() == 0 {
		return []string{"No round was completed on both sides, so there is nothing to compare."}
	}
	var gains, losses []Row
	unsure := 0
	for _, row := range r.Rows {
		ahead := (row.Ratio < 1) == (row.Better == "lower")
		switch beyond := row.Ratio > 0 && math.Abs(row.Ratio-1) > row.Noise; {
		case row.Metric == metricCores: // MetricCPU has the same measurement.
		case row.Verdict == Better, row.Verdict == TooFew && beyond && ahead:
			gains = append(gains, row)
		case row.Verdict == Worse, row.Verdict == TooFew && beyond:
			losses = append(losses, row)
		case row.Verdict == TooNoisy:
			unsure++
		}
	}
	better, worse, rest := " did better in ", "It did worse in ", ""
	if r.Rounds() < RoundsMin {
		better, worse = " was ahead, though too few rounds ran for a verdict, in ", "It was behind in "
	}
	if unsure > 0 {
		rest = "; the host was too noisy to judge " + counted(unsure, "figure")
	}
	return []string{r.loadSentence(), r.Brokers[0].Name + better + r.listed(gains) + ".", worse + r.listed(losses) + rest + "."}
}

func (r *Report) loadSentence() string {
	load := strings.Join(r.Plan.Workloads, ", ")
	for _, f := range r.parts(0) {
		if s := f.Settings; len(r.Plan.Workloads) == 1 && s.Role == bench.RoleFile {
			load += fmt.Sprintf(" (%s) %s for %v", s.Load(), pace(s), time.Duration(f.Seconds*1e9).Round(time.Second/10))
		}
		break
	}
	text := fmt.Sprintf("%s and %s each ran %s, in %s", r.Brokers[0].Name, r.Brokers[1].Name, load, counted(r.Rounds(), "round"))
	for side, b := range r.Brokers {
		missed, busy := 0, 0
		for _, f := range r.parts(side) {
			if f.Carried != nil && !*f.Carried {
				missed++
				if f.GeneratorLimit() != "" {
					busy++
				}
			}
		}
		if missed > 0 {
			text += fmt.Sprintf("; %s did not carry the load in %s", b.Name, counted(missed, "run"))
		}
		if busy > 0 {
			text += fmt.Sprintf(" (%d on a busy host)", busy)
		}
	}
	return text + "."
}

// pace says what set the rate of a part.
func pace(s bench.Settings) string {
	switch {
	case s.Role == bench.RoleFile && s.Rate > 0:
		return fmt.Sprintf("at a fixed %.0f records/s", s.Rate)
	case s.Role == bench.RoleFile:
		return "at the highest sustained rate"
	case s.Rate > 0:
		return "at a fixed rate"
	}
	return "saturated"
}

// listed names the rows with the largest differences. A latency has three rows that tend to agree, so they could crowd out
// everything else: its p99 ranks with the other figures, and its other percentiles come last.
func (r *Report) listed(rows []Row) string {
	rank := func(row Row) int {
		if isPercentile(row.Metric) && !strings.HasSuffix(row.Metric, " p99") {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(rows, func(a, b Row) int {
		return cmp.Or(rank(a)-rank(b), cmp.Compare(math.Abs(math.Log(b.Ratio)), math.Abs(math.Log(a.Ratio))))
	})
	var names []string
	for _, row := range rows[:min(len(rows), namedMax)] {
		name := bench.Label(row.Metric)
		if row.Unit == bench.UnitBytes {
			name = "bytes " + name
		} else if row.Metric == MetricMemory {
			name = "peak memory"
		}
		if len(r.Plan.Workloads) > 1 || len(r.Plan.Placements) > 1 || row.Part != "" {
			name += " of " + r.rowName(row)
		}
		names = append(names, fmt.Sprintf("%s (%s against %s %s)", name, Number(row.MedianA), Number(row.MedianB), row.Unit))
	}
	if more := len(rows) - len(names); more > 0 {
		names = append(names, counted(more, "more figure"))
	}
	if last := len(names) - 1; last > 0 {
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return cmp.Or(strings.Join(names, ""), "no figure that was measured on both sides")
}

func counted(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}
