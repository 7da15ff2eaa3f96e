package compare

import (
	"cmp"
	"maps"
	"slices"

	"millrace/bench"
)

const (
	noiseCPU   = 0.10 // Noise floor of CPU time and memory.
	noiseOther = 0.15 // Noise floor of wall-clock figures.
	noiseBytes = 0.05 // Noise floor of bytes per record, which vary only with the size of batches.
	mib        = 1 << 20
)

// These are the metrics that have their own charts.
const (
	MetricThroughput = "throughput"
	MetricCPU        = "broker CPU"
	MetricMemory     = "memory, peak"
	metricCores      = "CPU of all nodes"
	metricReady      = "start to ready, empty"
)

// Metric is one figure of a part that is worth comparing.
type Metric struct {
	Name, Unit string
	Better     string  // "lower" or "higher"
	Noise      float64 // see Row.Noise
	Value      float64
}

// MetricsOf extracts the metrics from a part's figures, in the order of the table.
func MetricsOf(f *bench.Figures) []Metric {
	var all []Metric
	paced := f.Settings.Rate > 0 && f.Produced != nil
	single := f.Produced != nil && f.Settings.Batch == 1 && f.Settings.PerRequest == 1 && f.Neighbour == nil // a request is a record
	byRecord := f.Settings.Role == bench.RoleShare || f.Settings.Role == bench.RolePlainFetch
	file := f.Settings.Role == bench.RoleFile
	if file {
		all = append(all, Metric{MetricThroughput, "records/s", "higher", noiseOther, f.Produced.RecordsPerSecond})
	}
	if flow := sumOf(f); !file && !paced && (f.Produced != nil || f.Fetched != nil) {
		unit, value := "MB/s", flow.PayloadMBPerSec
		if f.Settings.Role == bench.RoleMQTT {
			unit, value = "deliveries/s", f.Fetched.RecordsPerSecond
		} else if f.Settings.Role == bench.RoleTransactions {
			unit, value = "transactions/s", flow.RequestsPerSecond
		} else if byRecord {
			unit, value = "records/s", f.Fetched.RecordsPerSecond
		} else if single || f.Produced != nil && f.Settings.Flush {
			unit, value = "requests/s", flow.RequestsPerSecond
		}
		all = append(all, Metric{MetricThroughput, unit, "higher", noiseOther, value})
	}
	if f.Neighbour != nil {
		all = append(all, Metric{"neighbour's throughput", "MB/s", "higher", noiseOther, f.Neighbour.PayloadMBPerSec})
	}
	if u, _ := f.CPU(); u != nil {
		unit, value := "s/GB", u.CPUSecondsPerGB
		switch {
		case file:
		case f.Settings.Role == bench.RoleMQTT:
			unit, value = "us/delivery", u.CPUMicrosPerReq
		case f.Settings.Role == bench.RoleTransactions:
			unit, value = "us/transaction", u.CPUMicrosPerReq
		case single, f.Settings.PerFetch == 1, f.Produced == nil && f.Fetched == nil:
			unit, value = "us/request", u.CPUMicrosPerReq
		case byRecord, f.Produced != nil && f.Settings.Size <= 100:
			unit, value = "ns/record", u.CPUNanosPerRec
		}
		all = append(all, Metric{MetricCPU, unit, "lower", noiseCPU, value})
	}
	if u, _ := f.CPU(); u != nil && f.Seconds > 0 && (file || len(f.Nodes) > 0) {
		all = append(all, Metric{metricCores, "cores", "lower", noiseCPU, u.CPUSeconds / f.Seconds})
	}
	for _, l := range f.Latencies {
		if !paced || l.Of == bench.SendAfterDue {
			continue
		}
		for _, p := range []struct {
			name  string
			value float64
		}{{"p50", l.P50}, {"p99", l.P99}, {"p99.9", l.P999}} {
			all = append(all, Metric{l.Of + " " + p.name, "ms", "lower", noiseOther, p.value})
		}
	}
	if u := f.Broker; u != nil {
		all = append(all, Metric{MetricMemory, "MiB", "lower", noiseCPU, float64(u.MemoryPeakBytes) / mib})
	}
	for _, e := range f.Extras {
		// An extra without a unit is a count that is the same for both brokers.
		if e.Unit == "" {
			continue
		}
		m := Metric{e.Name, e.Unit, "lower", noiseOther, e.Value}
		switch e.Unit {
		case bench.UnitPerSecond:
			m.Better = "higher"
		case bench.UnitBytes:
			m.Noise = noiseBytes
		}
		all = append(all, m)
	}
	return all
}

// sumOf adds the rates of producing and fetching.
func sumOf(f *bench.Figures) bench.Flow {
	var all bench.Flow
	for _, flow := range []*bench.Flow{f.Produced, f.Fetched} {
		if flow != nil {
			all.PayloadMBPerSec += flow.PayloadMBPerSec
			all.RequestsPerSecond += flow.RequestsPerSecond
		}
	}
	return all
}

// key names a row.
type key struct{ placement, workload, part, metric string }

// measured are one key's figures by round, for both sides.
type measured struct {
	metric Metric
	sides  [2]map[int]float64
}

// evaluate computes Rows and Latencies from the starts.
func (r *Report) evaluate() error {
	var order []key
	found := map[key]*measured{}
	add := func(k key, s Start, m Metric) {
		if found[k] == nil {
			order = append(order, k)
			found[k] = &measured{metric: m, sides: [2]map[int]float64{{}, {}}}
		}
		found[k].sides[s.Side][s.Round] = m.Value
	}
	starts := slices.Clone(r.Starts)
	slices.SortStableFunc(starts, func(a, b Start) int {
		return cmp.Or(cmp.Compare(slices.Index(r.Plan.Placements, a.Placement), slices.Index(r.Plan.Placements, b.Placement)),
			cmp.Compare(a.Round, b.Round), cmp.Compare(a.Side, b.Side))
	})
	for _, s := range starts {
		for _, result := range s.Results {
			for _, f := range result.Parts {
				for _, m := range MetricsOf(f) {
					add(key{s.Placement, result.Workload, f.Part, m.Name}, s, m)
				}
			}
		}
		if s.ReadySeconds > 0 {
			add(key{s.Placement, "start", "", metricReady}, s, Metric{metricReady, "s", "lower", noiseOther, s.ReadySeconds})
		}
	}
	r.Rows = []Row{}
	for _, k := range order {
		m := found[k]
		if k.metric == metricCores && (len(m.sides[0]) == 0 || len(m.sides[1]) == 0) {
			continue // MetricCPU has the same measurement.
		}
		row := Row{Workload: k.workload, Part: k.part, Placement: k.placement, Metric: k.metric,
			Unit: m.metric.Unit, Better: m.metric.Better, Noise: m.metric.Noise}
		for round := 1; round <= r.Plan.Rounds; round++ {
			a, okA := m.sides[0][round]
			b, okB := m.sides[1][round]
			if okA && okB {
				row.A, row.B = append(row.A, a), append(row.B, b)
			}
		}
		row.Judge()
		switch a, b := slices.Collect(maps.Values(m.sides[0])), slices.Collect(maps.Values(m.sides[1])); {
		case len(b) == 0:
			row.Verdict, row.MedianA = OneSided, median(a)
		case len(a) == 0:
			row.Verdict, row.MedianB = OneSided, median(b)
		case row.ofProcesses() && r.partlyMeasured():
			row.Verdict, row.Ratio, row.RatioLow, row.RatioHigh = Partial, 0, 0, 0
		}
		r.Rows = append(r.Rows, row)
	}
	r.order()
	return r.pool(starts)
}

// ofProcesses reports whether a row's figure covers only the brokers whose processes or metrics were read.
func (r *Row) ofProcesses() bool {
	return slices.Contains([]string{MetricCPU, metricCores, bench.ExtraCPU, bench.ExtraCalls}, r.Metric)
}

// partlyMeasured reports whether the CPU time of a side lacks some of its brokers.
func (r *Report) partlyMeasured() bool {
	for side := range r.Brokers {
		for result, f := range r.parts(side) {
			if _, brokers := f.CPU(); brokers > 0 && brokers < result.Brokers {
				return true
			}
		}
	}
	return false
}

// order sorts the rows by placement and workload. Rows that belong to no workload come last in each placement.
func (r *Report) order() {
	rank := func(row Row) int {
		i := slices.Index(r.Plan.Workloads, row.Workload)
		if i < 0 {
			i = len(r.Plan.Workloads)
		}
		return slices.Index(r.Plan.Placements, row.Placement)*1000 + i
	}
	slices.SortStableFunc(r.Rows, func(a, b Row) int { return cmp.Compare(rank(a), rank(b)) })
}

// pool merges the rounds' histograms into a latency curve for each fixed-rate part.
func (r *Report) pool(starts []Start) error {
	type curve struct{ placement, workload, part, of string }
	var order []curve
	found := map[curve]*[2][]bench.Latency{}
	for _, s := range starts {
		for _, result := range s.Results {
			for _, f := range result.Parts {
				for _, l := range f.Latencies {
					k := curve{s.Placement, result.Workload, f.Part, l.Of}
					if f.Settings.Rate == 0 || l.Of == bench.SendAfterDue {
						continue
					}
					if found[k] == nil {
						order = append(order, k)
						found[k] = new([2][]bench.Latency)
					}
					found[k][s.Side] = append(found[k][s.Side], l)
				}
			}
		}
	}
	r.Latencies = []Curve{}
	for _, k := range order {
		c := Curve{Workload: k.workload, Part: k.part, Placement: k.placement, Of: k.of}
		for side := range found[k] {
			pooled, ok, err := bench.PoolLatencies(k.of, found[k][side])
			if err != nil {
				return err
			}
			if ok {
				c.Sides = append(c.Sides, pooled)
			}
		}
		if len(c.Sides) == len(found[k]) {
			r.Latencies = append(r.Latencies, c)
		}
	}
	return nil
}
