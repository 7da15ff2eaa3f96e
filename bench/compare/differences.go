package compare

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"millrace/bench"
	"millrace/bench/peer"
)

// parts yields what was measured on a side.
func (r *Report) parts(side int) iter.Seq2[*bench.Result, *bench.Figures] {
	return func(yield func(*bench.Result, *bench.Figures) bool) {
		for _, s := range r.Starts {
			for _, result := range s.Results {
				for _, f := range result.Parts {
					if s.Side == side && !yield(result, f) {
						return
					}
				}
			}
		}
	}
}

// observation says under which condition a part ran, or returns "" if that was not seen.
type observation func(*bench.Result, *bench.Figures) string

// condition is something that changes a broker's figures.
type condition struct {
	name string
	of   observation
}

func conditions() []condition {
	return []condition{
		{"cluster", func(r *bench.Result, _ *bench.Figures) string { return r.Layout() }},
		{"TLS", tlsOf},
		{"login", func(r *bench.Result, _ *bench.Figures) string { return cmp.Or(r.Login, "none") }},
		{"fsync", fsyncOf},
		{"compression in the log", storageOf},
		{"compression to consumers", func(_ *bench.Result, f *bench.Figures) string { return fetchedCodecs(f) }},
		{"CPUs of a broker", cpusOf},
		{"CPU time measured", measuredOf},
	}
}

// seen returns all that was observed on a side.
func (r *Report) seen(side int, of observation) string {
	all := map[string]bool{}
	for result, f := range r.parts(side) {
		all[of(result, f)] = true
	}
	delete(all, "")
	return strings.Join(slices.Sorted(maps.Keys(all)), " or ")
}

func tlsOf(r *bench.Result, _ *bench.Figures) string {
	if r.TLS {
		return "encrypted"
	}
	return "plaintext"
}

func fsyncOf(_ *bench.Result, f *bench.Figures) string {
	never := strconv.Itoa(math.MaxInt64)
	switch records, ms := f.TopicConfigs["flush.messages"], cmp.Or(f.TopicConfigs["flush.ms"], never); {
	case records == "":
		return ""
	case records == "1" || ms == "0":
		return "before each acknowledgement"
	case f.TopicConfigs[peer.AcksFsync] == "true":
		return "before acks=all where one replica is in sync"
	case records != never && ms != never:
		return "every " + records + " records or " + ms + " ms"
	case records != never:
		return "every " + records + " records"
	case ms != never:
		return "every " + ms + " ms"
	}
	return "not before an acknowledgement"
}

func storageOf(_ *bench.Result, f *bench.Figures) string {
	switch codec := f.TopicConfigs["compression.type"]; {
	case codec == "uncompressed":
		return "none"
	case codec == "producer":
		return f.Settings.Codec
	default:
		return codec
	}
}

// fetchedCodecs leaves out "none" beside a codec, since a producer sends a batch as it is if compression does not shrink it.
func fetchedCodecs(f *bench.Figures) string {
	codecs := f.FetchedCodecs
	if len(codecs) > 1 && codecs[0] == "none" {
		codecs = codecs[1:]
	}
	return strings.Join(codecs, " and ")
}

func cpusOf(r *bench.Result, f *bench.Figures) string {
	cpus := 0
	for each := range strings.SplitSeq(r.Host.BrokerCPUs, ",") { // such as 0-3,8
		from, to, _ := strings.Cut(each, "-")
		if first, err := strconv.Atoi(from); err == nil {
			last, _ := strconv.Atoi(cmp.Or(to, from))
			cpus += last - first + 1
		}
	}
	if len(f.Nodes) > 0 {
		cpus = cmp.Or(cpus, int(f.Nodes[0].CPUs))
	}
	if cpus == 0 {
		return ""
	}
	return strconv.Itoa(cpus)
}

func measuredOf(r *bench.Result, f *bench.Figures) string {
	switch _, brokers := f.CPU(); {
	case brokers == 0:
		return ""
	case brokers < r.Brokers:
		return fmt.Sprintf("%d of %d brokers", brokers, r.Brokers)
	}
	return "all brokers"
}

// differences names every way in which the conditions of the sides are seen to differ.
func (r *Report) differences() []string {
	lines := []string{}
	if r.Rounds() == 0 {
		return lines
	}
	add := func(name, a, b string) {
		if a != b {
			lines = append(lines, fmt.Sprintf("%s: %s on %s; %s on %s",
				name, cmp.Or(a, "unknown"), r.Brokers[0].Name, cmp.Or(b, "unknown"), r.Brokers[1].Name))
		}
	}
	for _, c := range conditions() {
		add(c.name, r.seen(0, c.of), r.seen(1, c.of))
	}
	if a, b := r.Brokers[0].Replication, r.Brokers[1].Replication; a != "" && b != "" {
		add("replication", a, b)
	}
	keys := map[string]string{}
	for _, f := range r.parts(0) {
		maps.Copy(keys, f.TopicConfigs)
	}
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		config := func(_ *bench.Result, f *bench.Figures) string { return f.TopicConfigs[key] }
		if a, b := r.seen(0, config), r.seen(1, config); a != "" && b != "" && !strings.HasPrefix(key, "flush.") {
			add(key, a, b)
		}
	}
	if a, b := r.warmed(0), r.warmed(1); (a == nil) != (b == nil) {
		add("warm-up", r.warmUpOf(0), r.warmUpOf(1))
	}
	for side, b := range r.Brokers {
		if how := r.gettingCheaper(side); how != "" {
			flag := "--warmup"
			if b.Java != "" {
				flag = "--warm"
			}
			lines = append(lines, b.Name+" was still warming up, so its figures are too high: "+how+"; give it a longer "+flag)
		}
	}
	return lines
}

// warmed returns the seconds for which a side was warmed up after each start, or nil if it never was.
func (r *Report) warmed(side int) (seconds []float64) {
	for _, s := range r.Starts {
		if s.Side == side && s.WarmSeconds > 0 {
			seconds = append(seconds, s.WarmSeconds)
		}
	}
	return seconds
}

func (r *Report) warmUpOf(side int) string {
	own := r.seen(side, func(_ *bench.Result, f *bench.Figures) string {
		if f.Settings.Warmup == 0 {
			return ""
		}
		return f.Settings.Warmup.String()
	})
	var did []string
	if seconds := r.warmed(side); seconds != nil {
		did = append(did, Number(median(seconds))+" s in each round")
	}
	if own != "" {
		did = append(did, own+" before each part")
	}
	return cmp.Or(strings.Join(did, ", and "), "none")
}

// gettingCheaper says how a side's CPU time was seen to fall while it was measured, as a JIT compiler makes it, or returns "".
func (r *Report) gettingCheaper(side int) string {
	for _, row := range r.Rows {
		costs := [][]float64{row.A, row.B}[side]
		if n := len(costs); row.Metric == MetricCPU && !r.Brokers[side].Owned && n > 1 && fell(costs) {
			return fmt.Sprintf("%s took %s %s in the first round and %s in the last",
				r.rowName(row), Number(costs[0]), row.Unit, Number(costs[n-1]))
		}
	}
	var shares []float64
	for _, f := range r.parts(side) {
		if costs := costsOverTime(f); len(costs) >= 3 && fell(costs) {
			shares = append(shares, costs[len(costs)-1]/costs[0])
		} else if len(costs) >= 3 {
			shares = append(shares, 1)
		}
	}
	if shares != nil && median(shares) < 1-noiseCPU {
		return fmt.Sprintf("a record took %.0f %% less CPU at the end of a run than at its start", 100*(1-median(shares)))
	}
	for _, s := range r.Starts {
		if s.Side == side && s.Warming {
			return fmt.Sprintf("its JIT compilers took %.0f %% of its CPU time when the warm-up of round %d reached its limit",
				100*s.CompilerShare, s.Round)
		}
	}
	return ""
}

// fell reports whether at least two costs have fallen beyond noise: each of the last third is below each of the first.
func fell(costs []float64) bool {
	third := max(len(costs)/3, 1)
	return slices.Max(costs[len(costs)-third:]) < (1-noiseCPU)*slices.Min(costs[:third])
}

// costsOverTime returns the CPU time per record in each interval of a load that stays the same.
func costsOverTime(f *bench.Figures) (costs []float64) {
	for _, i := range f.Intervals {
		if f.Settings.Rate > 0 && f.Settings.Backlog == 0 && !i.Tail && i.BrokerCPU > 0 && i.Produced != nil && i.Produced.Records > 0 {
			costs = append(costs, i.BrokerCPU/float64(i.Produced.Records))
		}
	}
	return costs
}
