package tune

import (
	"slices"
	"time"

	"millrace/bench"
	"millrace/bench/compare"
)

// Goal is what the settings are optimized for.
type Goal string

// Goals.
const (
	Throughput Goal = "throughput"
	Latency    Goal = "latency"
	Durability Goal = "durability"
)

// Goals returns all goals.
func Goals() []Goal { return []Goal{Throughput, Latency, Durability} }

// load is a workload of package bench with overridden settings.
type load struct {
	workload string
	given    []string
	settings bench.Settings
	decides  []string // The metrics that count toward the goal.
}

// loads returns the workloads to run on each start of a broker. bytes limits how much a saturated one writes.
func (g Goal) loads(seconds time.Duration, bytes int64) []load {
	base := bench.Settings{Duration: seconds, Warmup: seconds / warmupDivisor, Bytes: bytes}
	timed, bounded := []string{"duration", "warmup"}, []string{"duration", "warmup", "bytes"}
	with := func(of []string, names ...string) []string { return slices.Concat(of, names) }
	reading := base
	reading.Size, reading.Batch, reading.Readers = 1024, 100, 8
	behind := base
	behind.Readers = 1
	switch g {
	case Latency:
		return []load{
			{"L1", timed, base, []string{"produce p50", "produce p99"}},
			{"L2", with(timed, "readers"), behind, []string{"due to received p50", "due to received p99"}},
			{"L3", bounded, base, []string{"produce p99"}},
		}
	case Durability:
		return []load{{"P7", bounded, base, []string{compare.MetricThroughput}}}
	}
	saturated := []string{compare.MetricThroughput}
	return []load{
		{"P3", with(bounded, "rate"), base, saturated}, // a rate of 0: saturated only
		{"P1", bounded, base, saturated},
		{"P4", bounded, base, saturated},
		{"F1", with(bounded, "size", "batch", "readers"), reading, saturated},
	}
}

// Measured is a figure of one start.
type Measured struct {
	Workload, Part string
	compare.Metric
	Decides bool
}

// shown reports whether a metric is displayed even if it does not count toward the goal.
func shown(metric string) bool { return metric == compare.MetricCPU || metric == compare.MetricMemory }

// pick returns the figures of a result that decide or are shown.
func (l *load) pick(r *bench.Result) []Measured {
	var all []Measured
	for _, part := range r.Parts {
		for _, m := range compare.MetricsOf(part) {
			if decides := slices.Contains(l.decides, m.Name); decides || shown(m.Name) {
				all = append(all, Measured{r.Workload, part.Part, m, decides})
			}
		}
	}
	return all
}
