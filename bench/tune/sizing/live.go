package sizing

import (
	"context"
	"os"
	"time"

	"millrace/bench"
	"millrace/bench/sample"
	"millrace/internal/sleep"
	"millrace/perf"
	"millrace/perf/proc"
)

const (
	// leadersMax bounds the partitions that a node leads, since they take time to create.
	leadersMax = 200
	// batchRateMin is the fewest batches a second, below which a trial would measure little but the nodes' heartbeats.
	batchRateMin = 50
	// busyMax is the fraction of the CPUs that the trial may take. Beyond it requests queue, and cost less than they would on real nodes.
	busyMax = 0.6
	// othersMax is the fraction of the CPUs that other programs may take without a warning.
	othersMax = 0.2
	// liveDurations is the measured time, in units of Options.Duration.
	liveDurations = 3
)

// plannedRate returns the rate that gives each node of the trial the load of the busiest planned one.
func (t *trial) plannedRate() float64 {
	return t.Load.Rate * float64(t.Nodes*t.Load.LeadersOfNode()) / float64(t.Load.Partitions)
}

// wantedRate returns the planned rate within the limits of a trial that are known before it.
func (t *trial) wantedRate() float64 {
	fitsDisk := t.bytesMax / t.Bytes.Batches / ((liveDurations + 1) * t.Duration).Seconds()
	return min(max(t.plannedRate(), batchRateMin*t.RecordsPerBatch), fitsDisk)
}

// measureLive measures a record from its producer to its consumers.
func (t *trial) measureLive(ctx context.Context, c *cluster) error {
	t.Say("producing and consuming")
	h, err := c.create(ctx, t.stream, "live", t.Partitions, t.Nodes, t.TopicConfigs)
	if err != nil {
		return err
	}
	if t.Log, err = c.logOf(ctx, h.Topic); err != nil {
		return err
	}
	if err := c.setAge(ctx, h.Topic, -1); err != nil { // A long trial would reach the age.
		return err
	}
	cpus, err := perf.AllowedCPUs()
	if err != nil {
		return err
	}
	rate, err := t.warmUp(ctx, c, h, len(cpus))
	if err != nil {
		return err
	}

	cpu, elapsed, err := c.timed(func() error { sleep.For(ctx, t.Duration/2); return context.Cause(ctx) })
	if err != nil {
		return err
	}
	t.IdleCores = cpu / elapsed / float64(t.Nodes)

	before, err := bench.ReadCounters(ctx, c.endpoints)
	if err != nil {
		return err
	}
	f := &feed{cluster: c, history: h, rate: rate, lasts: liveDurations * t.Duration, groups: t.Load.Groups}
	ownBefore, idleBefore := ownCPU(), proc.IdleTime(cpus)
	if cpu, elapsed, err = c.timed(func() error { return f.run(ctx) }); err != nil {
		return err
	}
	known := cpu + (ownCPU() - ownBefore + proc.IdleTime(cpus) - idleBefore).Seconds()
	if others := 1 - known/elapsed/float64(len(cpus)); others > othersMax {
		t.warn("other programs took %.0f %% of this host's CPUs, so the CPU times and cores are unreliable; the bytes hold", 100*others)
	}
	grown, err := bench.GrowthSince(ctx, c.endpoints, before)
	if err != nil {
		return err
	}
	stored, err := c.storedBytes(ctx, h)
	if err != nil {
		return err
	}

	t.Rate = min(rate, f.records/f.seconds)
	t.Scale = t.plannedRate() / t.Rate
	t.CPU.Live = t.microseconds(cpu, elapsed, f.records)
	t.Bytes.Young = stored / float64(h.SentBytes.Load()) * t.Bytes.Batches
	t.noteTraffic(f, grown)
	return nil
}

// warmUp tries the wanted rate, and returns the rate to measure.
func (t *trial) warmUp(ctx context.Context, c *cluster, h *sample.History, cpus int) (float64, error) {
	const keptUp = 0.8
	f := &feed{cluster: c, history: h, rate: t.wantedRate(), lasts: t.Duration, groups: t.Load.Groups}
	ownBefore := ownCPU()
	cpu, _, err := c.timed(func() error { return f.run(ctx) })
	if err != nil {
		return 0, err
	}

	cpu += (ownCPU() - ownBefore).Seconds()
	rate := min(f.rate, busyMax*float64(cpus)*f.records/cpu)
	if reached := f.records / f.seconds; reached < keptUp*f.rate {
		rate = min(rate, keptUp*reached)
	}
	return rate, nil
}

// noteTraffic sets the bytes of a record. A short run sends only a part of the sample, so they are scaled to the batches of the whole.
func (t *trial) noteTraffic(f *feed, grown bench.Counters) {
	each := func(bytes float64, copies int) float64 {
		return bytes / float64(max(copies, 1)) / f.batchBytes * t.Bytes.Batches
	}
	t.Bytes.FromProducer = each(float64(f.producerBytes.Load()), 1)
	t.Bytes.ToFollower = each(grown.ToFollowers(), t.Nodes-1)
	t.Bytes.ToConsumer = each(float64(f.consumerBytes.Load()), f.groups)
	t.Bytes.Written = each(grown.Written(), t.Nodes)
}

// microseconds returns the CPU time for a record, without what idle nodes would have used meanwhile.
func (t *trial) microseconds(cpu, elapsed, records float64) float64 {
	return 1e6 * max(cpu-t.IdleCores*float64(t.Nodes)*elapsed, 0) / records
}

func ownCPU() time.Duration {
	used, _ := proc.CPUTime(os.Getpid()) // A process can always read its own.
	return used
}
