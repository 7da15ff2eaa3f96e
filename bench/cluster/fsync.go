package main

import (
	"context"
	"time"

	"millrace/bench"
)

const fsyncPartitions = 100

// fsyncLoad returns the first part of R1 on fsyncPartitions. Its rate is fixed, so all systems get the same.
func fsyncLoad(fsyncs bool, d time.Duration) bench.Options {
	o := bench.Options{Workload: "R1", Parts: []int{1}, Given: []string{"partitions", "duration"},
		Settings: bench.Settings{Partitions: fsyncPartitions, Duration: d}}
	if fsyncs {
		o.TopicConfigs = map[string]string{"flush.messages": "1"}
	}
	return o
}

// fsyncs measures one load without and with an fsync on every replica. Each runs for -long, since millrace's journal leaves the fsyncs
// of the segments to the checkpoints, and a shorter run would not pay for them.
func (k *contest) fsyncs(ctx context.Context) error {
	measure := func(name string, fsyncs bool) {
		k.each(ctx, "fsync", rowTimeout+k.warmMax, func(c *cluster, ctx context.Context) error { return c.measureFsyncs(ctx, name, fsyncs) })
	}
	measure("100 partitions, no fsync", false)
	measure("100 partitions, fsync on every replica", true)
	return nil
}

func (c *cluster) measureFsyncs(ctx context.Context, name string, fsyncs bool) error {
	if isKafka(c.system) {
		if _, err := c.warmed(ctx, fsyncLoad(fsyncs, warmUpTime)); err != nil {
			return err
		}
	}

	o := fsyncLoad(fsyncs, c.long)
	var begin, end float64
	o.Mark = func() {
		begin = end
		end, _ = c.metric(ctx, "millrace_engine_checkpoints_total") // Kafka has no such metric.
	}
	parts, err := c.runWorkload(ctx, o)
	if err != nil {
		return err
	}

	f := parts[0]
	f.Part = name
	c.reportProduction(parts)
	c.report(name+": acknowledgement p99.9, ms", f.Latencies[0].P999)
	c.report(name+": acknowledgement maximum, ms", f.Latencies[0].Max)
	if !isKafka(c.system) {
		c.report(name+": checkpoints of each replica", (end-begin)/float64(fsyncPartitions*len(c.nodes)))
	}
	c.sayNotes(name, f)
	return nil
}
