package main

import (
	"context"
	"fmt"
	"time"

	"millrace/bench"
)

// The load of this file's row is that of Java producers at their defaults: batches of 16 KB, requests of about half their limit of
// 1 MiB, and five of them in flight to each leader. The raw client sends it, which leaves most of the CPUs to the nodes.
const (
	defaultBatchRecords = 16
	batchesPerRequest   = 32
	requestsInFlight    = 5

	warmUpBytes       = 90e6
	warmUpRecordBytes = 64
)

// throughput measures the highest rate at which records are acknowledged by three replicas and reach one reader.
func (c *cluster) throughput(ctx context.Context) error {
	bytes, err := c.payload()
	if err != nil {
		return err
	}

	if c.system == kafka {
		// Small records take the same paths through the JIT compiler, and need no time to warm memory.
		warmUp := c.throughputLoad(100, warmUpBytes)
		warmUp.Settings.Size = warmUpRecordBytes
		if _, err := c.warmed(ctx, warmUp); err != nil {
			return err
		}
	}

	for _, partitions := range []int{100, 1000} {
		for range c.repeats {
			parts, err := c.runWorkload(ctx, c.throughputLoad(partitions, bytes))
			if err != nil {
				return err
			}

			name := fmt.Sprintf("3 replicas and a reader, 16 KB batches, %d partitions", partitions)
			c.report(name+": MB/s", sustainedRate(parts[0].Intervals))
			c.report(name+": CPU of all nodes, cores", coresOf(parts[0]))
			c.report(name+": CPU of the load, cores", parts[0].LoadCPU/parts[0].Seconds)
		}
	}
	return nil
}

func (c *cluster) throughputLoad(partitions int, bytes int64) bench.Options {
	return bench.Options{
		Workload: "F3",
		Given:    []string{"partitions", "connections", "per-request", "window", "batch", "size", "readers", "bytes", "warmup"},
		Interval: time.Second,
		Settings: bench.Settings{
			Partitions:  partitions,
			Connections: len(c.nodes),
			PerRequest:  batchesPerRequest,
			Window:      requestsInFlight,
			Batch:       defaultBatchRecords,
			Size:        recordBytes,
			Readers:     1,
			Bytes:       bytes,
		},
	}
}

// sustainedRate returns the MB/s that were both acknowledged and read. It leaves out the first third of the run, in which the
// replicas open their files, and the tail, in which nothing is sent any more.
func sustainedRate(intervals []bench.Interval) float64 {
	var produced, fetched int64
	var seconds float64
	for i, interval := range intervals[len(intervals)/3:] {
		if interval.Tail && i > 0 {
			break
		}
		produced += interval.Produced.PayloadBytes
		fetched += interval.Fetched.PayloadBytes
		seconds += interval.Seconds
	}
	return float64(min(produced, fetched)) / 1e6 / seconds
}
