package main

import (
	"context"
	"time"

	"millrace/bench"
)

// The rows in this file have the costs that replication would hide. Their loads are short, so that several repeats fit in minutes.
const (
	shortTime    = 3 * time.Second
	shortWarmUp  = time.Second
	shortBacklog = 400e6
)

// shortLoad is one part of a workload, and the figures that it is run for.
type shortLoad struct {
	name     string
	workload string
	part     int
	bytes    int64 // If 0, the load lasts for shortTime.
	report   func(c *cluster, name string, f *bench.Figures)
}

func shortLoads() []shortLoad {
	return []shortLoad{
		{name: "produce large batches", workload: "P1", part: 1, bytes: 1e9, report: (*cluster).reportProduce},
		{name: "produce single records", workload: "P3", part: 1, report: (*cluster).reportRequests},
		{name: "produce 2,000 requests/s", workload: "L1", part: 1, report: (*cluster).reportLatency},
		{name: "store log lines in lz4", workload: "P8", part: 1, bytes: 200e6, report: (*cluster).reportExtras},
		{name: "store log lines in zstd", workload: "P8", part: 2, bytes: 200e6, report: (*cluster).reportExtras},
		{name: "fetch 1 KB records", workload: "F1", part: 3, report: (*cluster).reportFetch},
		{name: "fetch 100 B records in 16 MiB", workload: "F6", part: 1, report: (*cluster).reportFetch},
		{name: "fetch log lines in lz4", workload: "F7", part: 1, report: (*cluster).reportFetch},
		{name: "transactions of 1 producer", workload: "X1", part: 1, report: (*cluster).reportRequests},
		{name: "transactions of 100 producers", workload: "X1", part: 2, report: (*cluster).reportRequests},
	}
}

// fsyncedLoads are the producers of shortLoads and one of many partitions, for brokers that fsync before they acknowledge.
func fsyncedLoads() []shortLoad {
	return []shortLoad{
		{name: "fsync large batches", workload: "P1", part: 1, bytes: 1e9, report: (*cluster).reportProduce},
		{name: "fsync single records", workload: "P3", part: 1, report: (*cluster).reportRequests},
		{name: "fsync 2,000 requests/s", workload: "L1", part: 1, report: (*cluster).reportLatency},
		{name: "fsync 100 partitions", workload: "P4", part: 1, report: (*cluster).reportProduce},
	}
}

func (l shortLoad) options() bench.Options {
	o := bench.Options{
		Workload:  l.workload,
		Parts:     []int{l.part},
		FillBytes: shortBacklog,
		Given:     []string{"duration", "warmup"},
		Settings:  bench.Settings{Duration: shortTime, Warmup: shortWarmUp},
	}
	if l.bytes > 0 {
		o.Given = []string{"bytes", "warmup"}
		o.Settings = bench.Settings{Bytes: l.bytes}
	}
	return o
}

// oneBroker measures producers, consumers that catch up from the page cache, and transactions, without replicas.
func (k *contest) oneBroker(ctx context.Context) error {
	for _, c := range k.clusters {
		c.report("one broker: start to ready, s", c.startTime.Seconds())
	}
	k.runShort(ctx, "one-broker", shortLoads())
	return nil
}

// oneBrokerWithFsync measures what millrace's default costs a single broker.
func (k *contest) oneBrokerWithFsync(ctx context.Context) error {
	k.runShort(ctx, "one-broker-fsync", fsyncedLoads())
	return nil
}

func (k *contest) runShort(ctx context.Context, row string, loads []shortLoad) {
	k.warm(ctx, func(c *cluster, ctx context.Context) error {
		return c.untilWarm(func() (bench.JVMTime, error) {
			before := bench.ReadJVMTime(c.pids()...)
			for _, l := range loads {
				o := l.options()
				o.ColdMemory = true
				if _, err := c.runWorkload(ctx, o); err != nil {
					return bench.JVMTime{}, err
				}
			}
			return bench.ReadJVMTime(c.pids()...).Minus(before), nil
		})
	})

	var phases []phase
	for _, l := range loads {
		phases = append(phases, func(c *cluster, ctx context.Context) error {
			parts, err := c.runWorkload(ctx, l.options())
			if err == nil {
				l.report(c, l.name, parts[0])
			}
			return err
		})
	}
	k.alternate(ctx, row, phases)
}

func (c *cluster) reportProduce(name string, f *bench.Figures) {
	c.reportPaired(name+": MB/s", f.Produced.PayloadMBPerSec)
	c.reportPaired(name+": CPU, s/GB", f.Broker.CPUSecondsPerGB)
	c.reportMemory(name, f)
}

func (c *cluster) reportFetch(name string, f *bench.Figures) {
	c.reportPaired(name+": MB/s", f.Fetched.PayloadMBPerSec)
	c.reportPaired(name+": CPU, s/GB", f.Broker.CPUSecondsPerGB)
}

// reportRequests counts a transaction as one request.
func (c *cluster) reportRequests(name string, f *bench.Figures) {
	c.reportPaired(name+": per second", f.Produced.RequestsPerSecond)
	c.reportPaired(name+": CPU, us each", f.Broker.CPUMicrosPerReq)
}

func (c *cluster) reportLatency(name string, f *bench.Figures) {
	l := latencyOf(f, bench.Produce)
	c.reportPaired(name+": p50, ms", l.P50)
	c.reportPaired(name+": p99, ms", l.P99)
}

func (c *cluster) reportExtras(name string, f *bench.Figures) {
	for _, e := range f.Extras {
		c.report(name+": "+e.Name+", "+e.Unit, e.Value)
	}
}

func (c *cluster) reportMemory(name string, f *bench.Figures) {
	c.report(name+": memory of the largest node, MiB", float64(f.Broker.MemoryPeakBytes)/(1<<20))
}
