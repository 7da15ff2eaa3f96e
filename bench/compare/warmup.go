package compare

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"millrace/bench"
	"millrace/bench/peer"
	"millrace/bench/wire"
	"millrace/perf/proc"
)

const (
	// warmFillRate sizes the backlog of a reading warm-up in proportion to its duration, in bytes per second.
	warmFillRate = 50e6
	// After the first pass, which lasts Plan.Warm, each pass for a JVM is this many times shorter.
	furtherPassDivisor = 4
)

// warms reports whether the broker of a step is warmed up. millrace needs no warm-up, but one changes its heap and the page
// cache, so two brokers of a kind get the same.
// A running broker gets none for files: it is warm from their own warm-up and from earlier rounds.
func (c *comparison) warms(s step) bool {
	loads := c.spec(s).Owned() && len(c.Files) > 0 || slices.ContainsFunc(c.Plan.Workloads, builtInOverKafka)
	return loads && c.Plan.Warm > 0 && (s.side == 1 || c.A.Program == c.B.Program)
}

// warmUp exercises a broker before it is measured, so that its JIT compiler has run and its buffers have grown.
func (c *comparison) warmUp(ctx context.Context, p *peer.Process, start *Start) error {
	name := c.name(c.current)
	c.say("warming up %s for %v", name, c.Plan.Warm)
	if _, err := c.warmPass(ctx, p, c.Plan.Warm); err != nil || c.spec(c.current).Program != peer.ProgramKafka {
		return err
	}
	lowest := math.Inf(1)
	return bench.UntilWarm(func() (float64, error) {
		cost, err := c.warmPass(ctx, p, c.Plan.Warm/furtherPassDivisor)
		if err == nil {
			start.Warming, lowest = cost < (1-noiseCPU)*lowest, min(lowest, cost)
			c.say("warming up %s until its CPU cost is steady: %s ns of CPU per record", name, Number(cost))
		}
		return cost, err
	})
}

// builtInOverKafka reports whether an ID is that of a built-in workload of the Kafka protocol.
func builtInOverKafka(id string) bool {
	w := bench.Find(id)
	return w != nil && w.Protocol != wire.MQTT
}

// warmPass runs each kind of request that the plan will send. For a broker that was started here, it returns the geometric mean of
// their CPU nanoseconds per record.
func (c *comparison) warmPass(ctx context.Context, p *peer.Process, lasts time.Duration) (cost float64, err error) {
	var loads []bench.Options
	for _, w := range c.Files {
		if c.spec(c.current).Owned() {
			o := c.options(w.ID, p)
			o.Scale, o.BrokerPID, o.Given = 0, 0, append(slices.Clone(o.Given), "duration", "warmup", "backlog")
			o.Settings.Duration, o.Settings.Warmup, o.Settings.Backlog = max(lasts, bench.DurationMin), 0, 0
			loads = append(loads, o)
		}
	}
	if slices.ContainsFunc(c.Plan.Workloads, builtInOverKafka) {
		loads = append(loads, c.builtInWarmLoads(p, lasts)...)
	}
	cost = 1
	for _, o := range loads {
		before, errBefore := proc.CPUTime(p.PID)
		result, err := bench.Run(ctx, o)
		if err != nil {
			return 0, err
		}
		if after, err := proc.CPUTime(p.PID); errors.Join(errBefore, err) == nil {
			cost *= math.Pow(float64(after-before)/float64(max(recordsOf(result), 1)), 1/float64(len(loads)))
		}
	}
	return cost, nil
}

func (c *comparison) builtInWarmLoads(p *peer.Process, lasts time.Duration) (loads []bench.Options) {
	ids := []string{"P1", "P3", "F1"}
	if p.Roots != nil {
		ids = append(ids, "T1", "T2")
	}
	each := max(lasts/time.Duration(len(ids)), bench.DurationMin)
	if slices.Contains(c.Plan.Workloads, "X1") { // its three parts take as long again
		ids = append(ids, "X1")
	}
	if slices.ContainsFunc(c.Plan.Workloads, func(id string) bool { return id[0] == 'Q' && c.file(id) == nil }) {
		ids = append(ids, "Q2", "Q4")
	}
	for _, id := range ids {
		loads = append(loads, c.warmOptions(id, p, each))
	}
	return loads
}

func (c *comparison) warmOptions(id string, p *peer.Process, lasts time.Duration) bench.Options {
	o := c.options(id, p)
	o.Scale, o.Histograms = 0, false
	o.BrokerPID = 0 // The figures are not reported, so no warm memory is needed.
	o.Given = []string{"duration", "warmup"}
	o.Settings = bench.Settings{Duration: lasts}
	switch id {
	case "P3": // one part of two
		o.Given, o.Settings.Rate = append(o.Given, "rate"), 0
	case "F1", "T2": // one part
		o.Given = append(o.Given, "size", "batch", "readers")
		o.Settings.Size, o.Settings.Batch, o.Settings.Readers = 1024, 100, 1
		fallthrough
	case "Q2", "Q4":
		o.FillBytes = int64(lasts.Seconds() * warmFillRate)
	}
	return o
}

func recordsOf(result *bench.Result) (records int64) {
	for _, f := range result.Parts {
		for _, flow := range []*bench.Flow{f.Produced, f.Fetched} {
			if flow != nil {
				records += flow.Records
			}
		}
	}
	return records
}
