package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench"
	"millrace/bench/volume"
)

// The rows in this file run 36 MB/s through volumes of 60 MB/s, with 1 GiB for each node, and have somebody catch up beside that.
const (
	slowPartitions = 32
	slowMemory     = 1 << 30
	backlogBytes   = 1200e6
	steadyTime     = 10 * time.Second
	catchUpTime    = 20 * time.Second
)

func slowSpeed() volume.Speed { return volume.Speed{BytesPerSecond: 60e6, IOPS: 3000} }

// coldConsumer measures a consumer that starts at the beginning of a backlog.
func (c *cluster) coldConsumer(ctx context.Context) error {
	topic, err := c.backlog(ctx, []int32{1})
	if err != nil {
		return err
	}
	var read atomic.Int64
	return c.besideSteadyLoad(ctx, "a consumer catches up", func() (int64, error) { return read.Load(), nil }, func(ctx context.Context) error {
		client, err := kgo.NewClient(kgo.SeedBrokers(c.node(1).Address), kgo.ConsumeTopics(topic))
		if err != nil {
			return err
		}
		defer client.Close()
		for err == nil {
			fetches := client.PollFetches(ctx)
			fetches.EachRecord(func(r *kgo.Record) { read.Add(int64(len(r.Value))) })
			err = fetches.Err()
		}
		return err
	})
}

// coldReplica measures a third replica of a backlog, by what its leader reads from its volume.
func (c *cluster) coldReplica(ctx context.Context) error {
	topic, err := c.backlog(ctx, []int32{1, 2})
	if err != nil {
		return err
	}
	return c.besideSteadyLoad(ctx, "a replica catches up", c.volumes[0].ReadBytes, func(ctx context.Context) error {
		return c.reassign(ctx, topic, slowPartitions, ledBy(1))
	})
}

// backlog fills a topic, drops it from the page cache, and then slows the volumes down.
func (c *cluster) backlog(ctx context.Context, replicas []int32) (string, error) {
	topic, err := c.createTopic(ctx, slices.Repeat([][]int32{replicas}, slowPartitions)...)
	if err != nil {
		return "", err
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(c.node(1).Address), kgo.DefaultProduceTopic(topic), kgo.MaxBufferedBytes(8<<20),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return "", err
	}
	defer client.Close()
	value := make([]byte, 4000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // It never fails.
	first := kgo.AbortingFirstErrPromise(client)
	for i := 0; i < backlogBytes/len(value) && ctx.Err() == nil; i++ {
		client.Produce(ctx, &kgo.Record{Value: value, Partition: int32(i / 16 % slowPartitions)}, first.Promise())
	}
	return topic, errors.Join(first.Err(), ctx.Err(), c.chill())
}

// chill drops the volumes' files from the page cache, and then slows the volumes down.
func (c *cluster) chill() (err error) {
	for _, v := range c.volumes {
		err = errors.Join(err, v.Chill(), v.Limit(slowSpeed()))
	}
	return err
}

func (c *cluster) unlimit() (err error) {
	for _, v := range c.volumes {
		err = errors.Join(err, v.Limit(volume.Speed{}))
	}
	return err
}

// besideSteadyLoad measures producers and a tailing consumer, first alone and then while catchUp runs. moved counts its bytes.
func (c *cluster) besideSteadyLoad(ctx context.Context, name string, moved func() (int64, error), catchUp func(context.Context) error) error {
	o := bench.Options{Workload: "L2", Parts: []int{1}, Given: []string{"partitions", "connections", "batch", "rate", "duration", "warmup"},
		Settings: bench.Settings{Partitions: slowPartitions, Connections: 2 * len(c.nodes), Batch: 32, Rate: 1085,
			Duration: steadyTime, Warmup: 6 * time.Second}}
	alone, err := c.warmed(ctx, o)
	if err != nil {
		return err
	}
	var running sync.WaitGroup
	defer running.Wait()
	catching, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var began time.Time
	var before int64
	var rate float64
	o.Settings.Duration, o.Mark = catchUpTime, func() {
		bytes, failed := moved()
		if err = errors.Join(err, failed); !began.IsZero() {
			rate = float64(bytes-before) / 1e6 / time.Since(began).Seconds()
			return
		}
		began, before = time.Now(), bytes
		running.Go(func() {
			if err := catchUp(catching); err != nil {
				stop(err)
			}
		})
	}
	beside, failed := c.runWorkload(ctx, o)
	if err = errors.Join(err, failed, context.Cause(catching)); err != nil {
		return err
	}
	c.report(name+": MB/s", rate)
	for i, l := range beside[0].Latencies {
		if l.Of != bench.SendAfterDue {
			c.report(fmt.Sprintf("%s: %s p99 before, ms", name, bench.Label(l.Of)), alone[0].Latencies[i].P99)
			c.report(fmt.Sprintf("%s: %s p99 meanwhile, ms", name, bench.Label(l.Of)), l.P99)
		}
	}
	return nil
}
