package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"millrace/bench"
	"millrace/bench/volume"
	"millrace/internal/sleep"
)

// The rows in this file write as fast as one volume takes it. In the first, retention keeps two segments of each partition at most.
const (
	saturatedPartitions = 24
	saturatedSegment    = 32 << 20

	widePartitions = 1000
	// fillTime lets the heavy load fill the page cache, so that the volume sets its pace.
	fillTime = 12 * time.Second
	// wideTime ends before the volume is full.
	wideTime = 30 * time.Second
)

// saturated measures the producers, a light one on another topic, and how much more space is in use than retention allows.
func (c *cluster) saturated(ctx context.Context) error {
	v := c.volumes[0]
	heavy := func(d time.Duration) bench.Options {
		return bench.Options{Workload: "P4", Given: []string{"partitions", "connections", "per-request", "batch", "duration"},
			Settings: bench.Settings{Partitions: saturatedPartitions, Connections: 4, PerRequest: 1, Batch: 100, Duration: d},
			TopicConfigs: map[string]string{"segment.bytes": fmt.Sprint(saturatedSegment), "retention.bytes": fmt.Sprint(saturatedSegment),
				"file.delete.delay.ms": "0"}}
	}
	if err := v.Limit(volume.Typical()); err != nil {
		return err
	}
	if c.system == kafka {
		if _, err := c.warmed(ctx, heavy(steadyTime)); err != nil {
			return err
		}
	}
	var beside sync.WaitGroup
	var light *bench.Result
	var lightErr error
	var usedMax int64
	running, stop := context.WithCancel(ctx)
	beside.Go(func() { light, lightErr = bench.Run(ctx, c.lightProducer(c.long)) })
	beside.Go(func() {
		for at := new(unix.Statfs_t); sleep.For(running, time.Second) && unix.Statfs(v.Dir, at) == nil; {
			usedMax = max(usedMax, int64(at.Blocks-at.Bfree)*at.Bsize)
		}
	})
	parts, err := c.runWorkload(ctx, heavy(c.long))
	stop()
	beside.Wait()
	if err = errors.Join(err, lightErr); err != nil {
		return err
	}
	c.report("saturated volume: MB/s", parts[0].Produced.PayloadMBPerSec)
	c.report("saturated volume: p99, ms", parts[0].Latencies[0].P99)
	c.report("saturated volume: p99.9, ms", parts[0].Latencies[0].P999)
	c.report("saturated volume: a light producer's p99, ms", light.Parts[0].Latencies[0].P99)
	c.report("saturated volume: most space in use, MB", float64(usedMax)/1e6)
	c.report("saturated volume: the most that retention keeps, MB", 2*saturatedPartitions*saturatedSegment/1e6)
	return nil
}

// saturatedWide measures a light producer beside many partitions, each of which gets fewer bytes than that producer writes.
func (c *cluster) saturatedWide(ctx context.Context) error {
	heavy := bench.Options{
		Workload: "P4",
		Given:    []string{"partitions", "duration", "warmup"},
		Settings: bench.Settings{Partitions: widePartitions, Duration: wideTime, Warmup: fillTime},
	}
	if c.system == kafka {
		// Small requests in quick succession compile the light producer's path soonest.
		warmUp := bench.Options{Workload: "P3", Parts: []int{1}, Given: []string{"duration"}, Settings: bench.Settings{Duration: idleTime}}
		if _, err := c.warmed(ctx, warmUp); err != nil {
			return err
		}
	}
	if err := c.volumes[0].Limit(volume.Typical()); err != nil {
		return err
	}

	var beside sync.WaitGroup
	var light *bench.Result
	var lightErr error
	heavy.Mark = sync.OnceFunc(func() {
		beside.Go(func() { light, lightErr = bench.Run(ctx, c.lightProducer(wideTime-2*settleTime)) })
	})
	parts, err := c.runWorkload(ctx, heavy)
	beside.Wait()
	if err = errors.Join(err, lightErr); err != nil {
		return err
	}

	const name = "1,000 partitions saturate a volume: "
	c.report(name+"MB/s", parts[0].Produced.PayloadMBPerSec)
	c.report(name+"a light producer's p50, ms", light.Parts[0].Latencies[0].P50)
	c.report(name+"a light producer's p99, ms", light.Parts[0].Latencies[0].P99)
	return nil
}

// lightProducer is 500 requests a second with one record each, to a topic of its own.
func (c *cluster) lightProducer(duration time.Duration) bench.Options {
	return bench.Options{
		Broker:   c.node(1).Address,
		Workload: "L1",
		Given:    []string{"partitions", "connections", "batch", "rate", "duration"},
		Settings: bench.Settings{Partitions: 1, Connections: 1, Batch: 1, Rate: 500, Duration: duration},
	}
}
