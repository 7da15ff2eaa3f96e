package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"millrace/bench"
)

const (
	overloadPartitions = 96
	// A phase has so many times the bytes that its producers keep in flight, or its beginning and end would weigh on the figures.
	flightsPerPhase = 20
	// floodBatchesMax limits the batches in one request of each producer together. Beyond 32 producers the requests shrink, since a phase
	// would otherwise fill the disk.
	floodBatchesMax = 32 * batchesPerRequest

	// Beside consumers that catch up, steadyProducers send at half of the rate that they reach with one reader.
	steadyProducers = 8
	backfillTime    = 10 * time.Second
)

// overload measures who waits while producers of one kind saturate the nodes, while those of several kinds do, and while consumers do.
func (k *contest) overload(ctx context.Context) error {
	k.warmUp(ctx)
	k.favourLoad(ctx)
	// The fetches of several groups and the light requests are paths of their own.
	k.warm(ctx, func(c *cluster, ctx context.Context) error {
		o := flood(k.floods[0], max(min(warmUpTime, k.warmMax), time.Second))
		o.ColdMemory = true
		_, err := c.warmed(ctx, o)
		return err
	})
	k.warm(ctx, (*cluster).warmForMixed)

	var phases []phase
	for _, producers := range k.floods {
		phases = append(phases, func(c *cluster, ctx context.Context) error { return k.measureFlood(ctx, c, producers) })
	}
	k.alternate(ctx, "overload", append(phases, (*cluster).measureMixed, (*cluster).measureBackfill))

	for _, producers := range k.floods {
		k.profile(ctx, fmt.Sprintf("overload, %d producers", producers), flood(producers, profileTime))
	}
	return nil
}

// flood returns the options of O1. If lasts is 0, the phase ends after flightsPerPhase.
func flood(producers int, lasts time.Duration) bench.Options {
	s := bench.Settings{Producers: producers, PerRequest: min(batchesPerRequest, floodBatchesMax/producers), Duration: lasts}
	if lasts == 0 {
		inFlight := producers * leaders * requestsInFlight * s.PerRequest * batchBytes
		s.Bytes = int64(flightsPerPhase * inFlight)
	}
	return bench.Options{Workload: "O1", Given: []string{"per-request", "bytes", "duration"}, Settings: s}
}

func (k *contest) measureFlood(ctx context.Context, c *cluster, producers int) error {
	o := flood(producers, 0)
	if err := c.checkRoom(o.Settings.Bytes, "-overload-producers"); err != nil {
		return err
	}
	m := &meter{contest: k, cluster: c}
	var begin, end cacheTraffic
	o.Mark = func() {
		m.mark()
		begin = end
		end = c.consumerTraffic(ctx)
	}
	parts, err := c.runWorkload(ctx, o)
	if err = errors.Join(err, m.err); err != nil {
		return err
	}

	f := parts[0]
	name := fmt.Sprintf("overload, %d producers", producers)
	c.reportPaired(name+": MB/s", f.Produced.PayloadMBPerSec)
	m.report(name, f.Produced.PayloadBytes)
	c.reportExtras(name, f)
	if hit, missed := end.hit-begin.hit, end.missed-begin.missed; hit+missed > 0 {
		c.report(name+": read from the tail cache, %", 100*hit/(hit+missed))
	}
	c.reportMemory(name, f)

	light := latencyOf(f, bench.LightProduce)
	c.reportPaired(name+": a light producer's p50, ms", light.P50)
	c.reportPaired(name+": a light producer's p99, ms", light.P99)
	light = latencyOf(f, bench.DueToReceived)
	c.reportPaired(name+": to its reader p50, ms", light.P50)
	c.reportPaired(name+": to its reader p99, ms", light.P99)
	c.sayNotes(name, f)
	return nil
}

// cacheTraffic is the bytes that consumers have got from the tail cache, and from segments.
type cacheTraffic struct{ hit, missed float64 }

// consumerTraffic returns nothing for Kafka, or for nodes whose metrics cannot be read.
func (c *cluster) consumerTraffic(ctx context.Context) cacheTraffic {
	hit, _ := c.metric(ctx, `millrace_cache_hit_bytes_total{reader="consumer"}`)
	missed, _ := c.metric(ctx, `millrace_cache_miss_bytes_total{reader="consumer"}`)
	return cacheTraffic{hit, missed}
}

func (c *cluster) measureBackfill(ctx context.Context) error {
	peak, err := c.peak(ctx, shape{overloadPartitions, steadyProducers}.load)
	if err != nil {
		return err
	}
	c.settle(ctx)
	parts, err := c.runWorkload(ctx, bench.Options{Workload: "O2", Given: []string{"rate", "duration"},
		Settings: bench.Settings{Producers: steadyProducers, Rate: peak.RequestsPerSecond / 2, Duration: backfillTime}})
	if err != nil {
		return err
	}

	const name = "10 consumers catch up"
	f := parts[0]
	c.reportPaired(name+": MB/s", f.Fetched.PayloadMBPerSec)
	c.report(name+": half of the producers' peak, MB/s", peak.PayloadMBPerSec/2)
	c.report(name+": "+bench.RateReached+", %", f.Extras[0].Value)
	c.report(name+": the producers' p99, ms", latencyOf(f, bench.Produce).P99)
	c.sayNotes(name, f)
	return nil
}

// peak returns what a saturating load produces in a run of -mb.
func (c *cluster) peak(ctx context.Context, load func(bytes int64, lasts time.Duration) bench.Options) (*bench.Flow, error) {
	bytes, err := c.payload()
	if err != nil {
		return nil, err
	}
	parts, err := c.runWorkload(ctx, load(bytes, 0))
	if err != nil {
		return nil, err
	}
	return parts[0].Produced, nil
}

// latencyOf returns a latency that a workload is known to measure.
func latencyOf(f *bench.Figures, name string) bench.Latency {
	return f.Latencies[slices.IndexFunc(f.Latencies, func(l bench.Latency) bool { return l.Of == name })]
}

func (c *cluster) sayNotes(name string, f *bench.Figures) {
	for _, note := range f.Notes {
		c.say(name + ": " + note)
	}
}
