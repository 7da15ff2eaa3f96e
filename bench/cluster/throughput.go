package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"millrace/bench"
)

// The load of this file's row is that of Java producers at their defaults: idempotent, batches of 16 KB, requests of about half their
// limit of 1 MiB, and five of them in flight to each leader. The raw client sends it, which leaves most of the CPUs to the nodes.
const (
	defaultBatchRecords = 16
	batchesPerRequest   = 32
	requestsInFlight    = 5
	batchBytes          = defaultBatchRecords * recordBytes
	leaders             = 3

	// Small records take the same paths through the JIT compiler, several times as often.
	warmUpRecordBytes = 64
	warmUpTime        = 8 * time.Second // of each shape in a pass

	profileTime = 5 * time.Second

	// wideProducersMax limits the producers of all but the first number of partitions. Their encoded requests would take many gigabytes.
	wideProducersMax = 8
)

// shape is one variant of the row throughput.
type shape struct{ partitions, producers int }

func (s shape) String() string {
	if s.producers == 1 {
		return fmt.Sprintf("%d partitions, 1 producer", s.partitions)
	}
	return fmt.Sprintf("%d partitions, %d producers", s.partitions, s.producers)
}

// load returns the options of a run that ends after some bytes or some time, whichever is not 0.
func (s shape) load(bytes int64, lasts time.Duration) bench.Options {
	return bench.Options{
		Workload: "F3",
		Given: []string{"partitions", "connections", "per-request", "window", "batch", "size", "idempotent", "readers",
			"bytes", "duration", "warmup"},
		Settings: bench.Settings{
			Producers:   s.producers,
			Partitions:  s.partitions,
			Connections: leaders,
			PerRequest:  min(batchesPerRequest, s.partitions/leaders),
			Window:      requestsInFlight,
			Batch:       defaultBatchRecords,
			Size:        recordBytes,
			Idempotent:  true,
			Readers:     1,
			Bytes:       bytes,
			Duration:    lasts,
		},
	}
}

func (o *options) shapes() (all []shape) {
	for i, partitions := range o.widths {
		for _, producers := range o.producers {
			if i == 0 || producers <= wideProducersMax {
				all = append(all, shape{partitions, producers})
			}
		}
	}
	return all
}

// throughput measures the highest rate at which records are acknowledged by three replicas and reach one reader.
func (k *contest) throughput(ctx context.Context) error {
	k.warmUp(ctx)
	var phases []phase
	for _, s := range k.shapes() {
		phases = append(phases, func(c *cluster, ctx context.Context) error { return k.measureThroughput(ctx, c, s) })
	}
	k.alternate(ctx, "throughput", phases)

	for _, s := range k.shapes() {
		k.profile(ctx, s.String(), s.load(0, profileTime))
	}
	return nil
}

// warmUp prepares all clusters for the loads of this file.
func (k *contest) warmUp(ctx context.Context) {
	k.warm(ctx, k.warmForThroughput)

	// Records of the full size make buffers and heaps grow, and show a JIT compiler what the small ones have not.
	k.each(ctx, "rehearsing", rowTimeout, func(c *cluster, ctx context.Context) error {
		bytes, err := c.payload()
		if err != nil {
			return err
		}
		c.say("rehearsing")
		o := k.shapes()[len(k.producers)-1].load(bytes/2, 0)
		o.ColdMemory = true
		_, err = c.runWorkload(ctx, o)
		return err
	})
}

// warmForThroughput runs each number of producers on the first number of partitions. More partitions take the same paths, and long to
// create. The compilers are judged only while the load runs, as they are in a measured phase.
func (k *contest) warmForThroughput(c *cluster, ctx context.Context) error {
	if c.warmForLoad {
		return nil
	}
	defer func() { c.warmForLoad = true }()
	return c.untilWarm(func() (used bench.JVMTime, err error) {
		for _, s := range k.shapes()[:len(k.producers)] {
			var begin, end bench.JVMTime
			o := s.load(0, max(min(warmUpTime, k.warmMax), time.Second))
			o.Settings.Size = warmUpRecordBytes
			o.ColdMemory = true
			o.Mark = func() { begin, end = end, bench.ReadJVMTime(c.pids()...) }
			if _, err := c.runWorkload(ctx, o); err != nil {
				return used, err
			}
			used = used.Plus(end.Minus(begin))
		}
		return used, nil
	})
}

func (k *contest) measureThroughput(ctx context.Context, c *cluster, s shape) error {
	bytes, err := c.payload()
	if err != nil {
		return err
	}
	m := &meter{contest: k, cluster: c}
	o := s.load(bytes, 0)
	o.Mark = m.mark
	o.Admin = c.node(1).Admin
	parts, err := c.runWorkload(ctx, o)
	if err = errors.Join(err, m.err); err != nil {
		return err
	}
	if err := c.checkEncryption(ctx); err != nil {
		return err
	}

	// The time of a part ends when the reader has the last record.
	f, name := parts[0], s.String()
	c.reportPaired(name+": MB/s", f.Produced.PayloadMBPerSec)
	m.report(name, f.Produced.PayloadBytes)
	c.report(name+": fetches per GB", float64(f.Fetched.Requests)*1e9/float64(f.Fetched.PayloadBytes))
	if f.RingFraction != nil {
		c.report(name+": bytes written through io_uring, %", 100**f.RingFraction)
	}
	c.sayNotes(name, f)
	return nil
}

// profile writes a CPU profile of each millrace node if -profile asks for it. The load is not reported, since profiling costs CPU time.
func (k *contest) profile(ctx context.Context, name string, o bench.Options) {
	if k.profiles != "" {
		k.each(ctx, "profiling", rowTimeout, func(c *cluster, ctx context.Context) error { return c.profile(ctx, name, o) })
	}
}

func (c *cluster) profile(ctx context.Context, name string, o bench.Options) error {
	if isKafka(c.system) {
		return nil
	}
	if err := os.MkdirAll(c.profiles, 0o755); err != nil {
		return err
	}

	var recording sync.WaitGroup
	failures := make([]error, len(c.nodes))
	prefix := filepath.Join(c.profiles, c.system+"-"+strings.NewReplacer(", ", "-", " ", "-").Replace(name))
	o.Mark = sync.OnceFunc(func() {
		for i, n := range c.nodes {
			recording.Go(func() {
				profile, err := get(ctx, n, fmt.Sprintf("/debug/pprof/profile?seconds=%.0f", profileTime.Seconds()))
				if err == nil {
					err = os.WriteFile(fmt.Sprintf("%s-node%d.pprof", prefix, i+1), profile, 0o644)
				}
				failures[i] = err
			})
		}
	})
	_, err := c.runWorkload(ctx, o)
	recording.Wait()
	if err := errors.Join(append(failures, err)...); err != nil {
		return err
	}
	c.say("go tool pprof -top " + prefix + "-node*.pprof")
	return nil
}
