package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/volume"
	"millrace/internal/sleep"
)

// The row in this file loses one of five nodes in three racks, adds an empty one, and leaves the rest to self-healing.
const (
	healingTopic      = "healing"
	healingPartitions = 24
	healingLost       = 4
	healingDelay      = 10 * time.Second

	// The load is 5 MB/s.
	healingPause       = 2 * time.Millisecond
	healingRecordBytes = 10_000
)

func healingRig() rig {
	return rig{confined: true, racks: "abcaba", lateNodes: 1,
		settings: []string{"millrace.self.healing.enable=true", fmt.Sprint("millrace.self.healing.delay.ms=", healingDelay.Milliseconds())}}
}

func (c *cluster) selfHealing(ctx context.Context) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.node(1).Address), kgo.DefaultProduceTopic(healingTopic), kgo.MaxBufferedBytes(32<<20),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.ProducerLinger(5*time.Millisecond), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return err
	}
	defer client.Close()
	if err := c.fillForHealing(ctx, client); err != nil {
		return err
	}

	t := new(timeline)
	t.begin()
	producing, stop := context.WithCancelCause(ctx)
	var running sync.WaitGroup
	running.Go(func() { producePaced(producing, client, t, stop) })
	from, to, err := c.loseAndAdd(producing, t.began)
	err = errors.Join(err, context.Cause(producing))
	stop(nil)
	running.Wait()
	if err := errors.Join(err, client.Flush(ctx)); err != nil {
		return err
	}

	c.report("self-healing: first move to last, s", (to - from).Seconds())
	t.report(c, "self-healing, before", steadyTime/2, 2*steadyTime)
	t.report(c, "self-healing, during the moves", from, to)
	return nil
}

// fillForHealing writes a backlog, drops it from the page cache, and then slows the volumes down.
func (c *cluster) fillForHealing(ctx context.Context, client *kgo.Client) error {
	if _, err := kadm.NewClient(client).CreateTopic(ctx, healingPartitions, 3, nil, healingTopic); err != nil {
		return err
	}

	value := make([]byte, healingRecordBytes)
	first := kgo.AbortingFirstErrPromise(client)
	for range c.megabytes * 1e6 / healingRecordBytes {
		client.Produce(ctx, kgo.SliceRecord(value), first.Promise())
	}
	err := first.Err()
	for _, v := range c.volumes {
		err = errors.Join(err, v.Chill(), v.Limit(volume.Typical()))
	}
	return err
}

// producePaced counts each record's latency from the time at which it was due.
func producePaced(ctx context.Context, client *kgo.Client, t *timeline, fail func(error)) {
	value := make([]byte, healingRecordBytes)
	for due := time.Now(); sleep.For(ctx, time.Until(due)); due = due.Add(healingPause) {
		client.Produce(context.WithoutCancel(ctx), kgo.SliceRecord(value), func(_ *kgo.Record, err error) {
			if err != nil {
				fail(err)
			}
			t.add(time.Since(due))
		})
	}
}

// loseAndAdd returns when the moves began and ended.
func (c *cluster) loseAndAdd(ctx context.Context, began time.Time) (from, to time.Duration, err error) {
	sleep.For(ctx, 2*steadyTime)
	c.node(healingLost).Kill()
	added := int32(len(c.nodes))
	if err := c.node(added).Launch(ctx); err != nil {
		return 0, 0, err
	}

	err = c.await(ctx, func() error {
		sleep.For(ctx, 10*pollEvery)
		partitions, err := c.describe(ctx, 1, healingTopic)
		filled := 0
		for _, p := range partitions {
			if len(p.Replicas) > 3 && from == 0 {
				from = time.Since(began)
			}
			if len(p.Replicas) != 3 || len(p.ISR) != 3 {
				err = fmt.Errorf("partition %d has the replicas %v and the ISR %v", p.Partition, p.Replicas, p.ISR)
			}
			if slices.Contains(p.ISR, added) {
				filled++
			}
		}
		if err == nil && filled < healingPartitions/2 {
			err = fmt.Errorf("the new node has %d replicas", filled)
		}
		return err
	})
	return from, time.Since(began), err
}
