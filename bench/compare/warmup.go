package compare

import (
	"context"
	"slices"
	"time"

	"millrace/bench"
	"millrace/bench/peer"
	"millrace/bench/wire"
)

const (
	// warmFillRate sizes the backlog of a reading warm-up in proportion to its duration, in bytes per second.
	warmFillRate = 50e6
	// After the first pass, which lasts Plan.Warm, each pass for a JVM is this many times shorter.
	furtherPassDivisor = 4
	// The further passes end once they have taken this many times Plan.Warm.
	furtherTimeFactor = 4
	// A rehearsal has at most this many partitions, because Kafka would still be deleting more of them when it is measured.
	rehearsalPartitionsMax = 100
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
	loads := c.fileLoads(p, c.Plan.Warm)
	if slices.ContainsFunc(c.Plan.Workloads, builtInOverKafka) {
		loads = append(loads, c.builtInWarmLoads(p, c.Plan.Warm)...)
	}
	if err := runAll(ctx, loads); err != nil || c.spec(c.current).Program != peer.ProgramKafka {
		return err
	}

	loads = c.rehearsals(p, c.Plan.Warm/furtherPassDivisor)
	say := func(line string) { c.say("%s: %s", name, line) }
	last, err := bench.UntilWarm(furtherTimeFactor*c.Plan.Warm, say, func() (bench.JVMTime, error) {
		before := bench.ReadJVMTime(p.PID)
		err := runAll(ctx, loads)
		return bench.ReadJVMTime(p.PID).Minus(before), err
	})
	start.Warming = !last.Quiet()
	start.CompilerShare = last.Share()
	return err
}

func runAll(ctx context.Context, loads []bench.Options) error {
	for _, o := range loads {
		if _, err := bench.Run(ctx, o); err != nil {
			return err
		}
	}
	return nil
}

// builtInOverKafka reports whether an ID is that of a built-in workload of the Kafka protocol.
func builtInOverKafka(id string) bool {
	w := bench.Find(id)
	return w != nil && w.Protocol != wire.MQTT
}

// fileLoads returns the workload files, each cut to the given time. A running broker gets none.
func (c *comparison) fileLoads(p *peer.Process, lasts time.Duration) (loads []bench.Options) {
	for _, w := range c.Files {
		if c.spec(c.current).Owned() {
			o := c.options(w.ID, p)
			o.Scale, o.BrokerPID, o.Given = 0, 0, append(slices.Clone(o.Given), "duration", "warmup", "backlog")
			o.Settings.Duration, o.Settings.Warmup, o.Settings.Backlog = max(lasts, bench.DurationMin), 0, 0
			loads = append(loads, o)
		}
	}
	return loads
}

// rehearsals returns short runs of the workloads that will be measured, since a JIT compiler compiles only the paths that it has seen.
// The built-in ones together take about the given time.
func (c *comparison) rehearsals(p *peer.Process, lasts time.Duration) []bench.Options {
	// These change the broker or the host for what follows, or take long however short their parts are.
	unfit := []string{"F2", "G1", "L3", "M1", "O2", "R2", "S1", "S2", "S3"}
	var ids []string
	parts := 0
	for _, id := range c.Plan.Workloads {
		if builtInOverKafka(id) && !slices.Contains(unfit, id) {
			ids = append(ids, id)
			parts += len(bench.Find(id).Parts(1))
		}
	}

	loads := c.fileLoads(p, lasts)
	for _, id := range ids {
		o := c.shortened(id, p, max(lasts/time.Duration(parts), bench.DurationMin))
		if slices.ContainsFunc(bench.Find(id).Parts(1), func(s bench.Settings) bool { return s.Partitions > rehearsalPartitionsMax }) {
			o.Given = append(o.Given, "partitions")
			o.Settings.Partitions = rehearsalPartitionsMax
		}
		loads = append(loads, o)
	}
	if loads == nil {
		return c.builtInWarmLoads(p, lasts)
	}
	return loads
}

// builtInWarmLoads returns a saturating load for each kind of request that the plan will send.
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

// shortened returns a workload whose parts each last the given time.
func (c *comparison) shortened(id string, p *peer.Process, lasts time.Duration) bench.Options {
	o := c.options(id, p)
	o.Scale, o.Histograms = 0, false
	o.BrokerPID = 0 // The figures are not reported, so no warm memory is needed.
	o.Given = []string{"duration", "warmup"}
	o.Settings = bench.Settings{Duration: lasts}
	o.FillBytes = int64(lasts.Seconds() * warmFillRate)
	return o
}

func (c *comparison) warmOptions(id string, p *peer.Process, lasts time.Duration) bench.Options {
	o := c.shortened(id, p, lasts)
	switch id {
	case "P3": // one part of two
		o.Given, o.Settings.Rate = append(o.Given, "rate"), 0
	case "F1", "T2": // one part
		o.Given = append(o.Given, "size", "batch", "readers")
		o.Settings.Size, o.Settings.Batch, o.Settings.Readers = 1024, 100, 1
	}
	return o
}
