package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"time"

	"millrace/bench"
	"millrace/bench/peer"
	"millrace/bench/tune"
	"millrace/bench/volume"
)

const (
	loadTolerance = 0.25
	// The broker's memory holds a few seconds of the load, so that the page cache cannot stand in for the volume.
	memoryBytes = 384 << 20
)

type volumeCheck struct {
	binary     string
	speed      volume.Speed
	partitions int
	span       time.Duration

	volume *volume.Volume
	node   *peer.Process
}

// checkVolume checks the loads that the estimate without a sample predicts against those that a broker sustains on a modelled volume.
func checkVolume(ctx context.Context, args []string) error {
	c, flags := new(volumeCheck), flag.NewFlagSet("bench-estimate", flag.ContinueOnError)
	flags.StringVar(&c.binary, "binary", "bin/millrace", "the broker")
	megabytes := flags.Float64("mb", 60, "the volume's MB/s")
	flags.Float64Var(&c.speed.IOPS, "iops", 3000, "the volume's IOPS")
	flags.IntVar(&c.partitions, "partitions", 100, "partitions of the load")
	flags.DurationVar(&c.span, "time", 30*time.Second, "how long each load is measured")
	if err := flags.Parse(args); err != nil {
		return err
	}
	c.speed.BytesPerSecond = *megabytes * 1e6
	if !(*megabytes >= 1 && c.speed.IOPS >= 1) || flags.NArg() > 0 {
		return errors.New("-mb and -iops must be at least 1, and files of records follow the word sample")
	}
	return c.run(ctx)
}

func (c *volumeCheck) run(ctx context.Context) (err error) {
	dir, err := os.MkdirTemp("", "millrace-bench-estimate-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	c.volume, err = volume.Mount(filepath.Join(dir, "1"))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.volume.Close()) }()
	if err := c.volume.Limit(c.speed); err != nil {
		return err
	}
	capacity, err := c.estimate(ctx)
	if err != nil {
		return err
	}
	d := capacity.Disks[0]
	fmt.Printf("a volume of %.0f MB/s and %.0f IOPS; tune finds %.1f MB/s written, %.1f read, %.0f IOPS and an fsync p99 of %.1f ms\n",
		c.speed.BytesPerSecond/1e6, c.speed.IOPS, d.WriteMB, d.ReadMB, d.IOPS, d.FsyncP99)
	defer func() { c.node.Kill() }()
	if err := c.start(ctx, dir); err != nil {
		return err
	}
	return c.compare(ctx, capacity)
}

func (c *volumeCheck) estimate(ctx context.Context) (*tune.Capacity, error) {
	var report struct{ Capacity tune.Capacity }
	err := runEstimate(ctx, c.binary, &report, "--data-dir", c.volume.Dir)
	return &report.Capacity, err
}

func (c *volumeCheck) start(ctx context.Context, dir string) error {
	procs, err := c.volume.Confine(memoryBytes)
	if err != nil {
		return err
	}
	nodes, err := peer.Millrace("millrace", c.binary, "", peer.FromPageCacheOf(ctx, c.binary)).Cluster(ctx, dir, 1)
	if err != nil {
		return err
	}
	c.node = nodes[0]
	c.node.Confine(procs, memoryBytes)
	if err := c.node.Launch(ctx); err != nil {
		return err
	}
	return c.node.AwaitReady(ctx)
}

func (c *volumeCheck) compare(ctx context.Context, capacity *tune.Capacity) (missed error) {
	// Each partition has two batches of 16 KB in flight, so its appends are small enough for the journal.
	saturated := bench.Options{Workload: "P4", Given: []string{"partitions", "window", "duration", "warmup"},
		Settings: bench.Settings{Partitions: c.partitions, Window: 2, Duration: c.span, Warmup: c.span / 2}}
	fsynced := saturated
	fsynced.TopicConfigs = map[string]string{"flush.messages": "1"}
	// The producer sends the estimate in requests of 10 KB, and the consumer reads as fast as it can.
	coldBytes := capacity.ColdRead.MB * 1e6
	cold := bench.Options{Workload: "F2", Parts: []int{3}, Given: []string{"rate", "bytes"}, DropCaches: c.volume.Chill,
		Settings: bench.Settings{Rate: coldBytes / 10_400, Bytes: int64(coldBytes * c.span.Seconds())}}
	for _, row := range []struct {
		name     string
		estimate tune.Load
		load     bench.Options
	}{{"consumers keep up", capacity.Plain, saturated}, {"fsync", capacity.Fsync, fsynced}, {"a cold consumer", capacity.ColdRead, cold}} {
		row.load.Broker = c.node.Address
		result, err := bench.Run(ctx, row.load)
		if err != nil {
			return c.node.Blame(err)
		}
		f := result.Parts[0]
		carried := f.Produced.PayloadMBPerSec
		if f.Fetched != nil {
			carried = (carried + f.Fetched.PayloadMBPerSec) / 2 // At that rate, the consumer would just keep pace.
		}
		off := row.estimate.MB/carried - 1
		fmt.Printf("%-18s estimated %6.1f MB/s (%s), sustained %6.1f MB/s: %+.0f %%\n",
			row.name, row.estimate.MB, row.estimate.LimitedBy, carried, 100*off)
		if math.Abs(off) > loadTolerance {
			missed = errors.New("an estimate is off by more than a quarter")
		}
	}
	return missed
}
