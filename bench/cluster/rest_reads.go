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

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/sample"
	"millrace/bench/wire"
)

// The rows in this file each want a small part of a chunk. At the default sizes, their topics exceed the cache of decoded chunks.
const (
	smallFetchBytes = 16 << 10
	deepBytes       = 2 << 20 // Only a partition with more than a chunk is compressed.
	longTopics      = 4       // The size of the long partition, in units of -mb.
	spreadConsumers = 10

	// readTimes limits the rows partitions and offsets, in units of -time. A slower broker's rate is that of the records read by then.
	readTimes = 5
)

var errTimeIsUp = errors.New("the time is up")

func (s *study) scatteredReads(ctx context.Context, k *contest) error {
	stream, err := sample.NewStream(joinCorpora(s.corpora), smallBatches())
	if err != nil {
		return err
	}
	wide, long := map[*cluster]*sample.History{}, map[*cluster]*sample.History{}
	k.each(ctx, "storing", rowTimeout, func(c *cluster, ctx context.Context) (err error) {
		wide[c], long[c], err = s.storeForReads(ctx, c, stream)
		return err
	})

	var phases []phase
	for _, r := range []struct {
		row       string
		histories map[*cluster]*sample.History
		run       func(context.Context, *cluster, *sample.History) error
	}{
		{"partitions", wide, s.smallFetches},
		{"offsets", long, s.spreadOffsets},
		{"lookups", long, s.lookups},
		{"retries", long, s.retries},
	} {
		if s.wants(r.row) {
			phases = append(phases, func(c *cluster, ctx context.Context) error { return r.run(ctx, c, r.histories[c]) })
		}
	}
	k.alternate(ctx, "reads", phases)
	return nil
}

// storeForReads makes the topics that the selected rows need: a wide one of many partitions, and a long one of one.
func (s *study) storeForReads(ctx context.Context, c *cluster, stream *sample.Stream) (wide, long *sample.History, err error) {
	recordsIn := func(bytes int64) int64 { return 1 + bytes*int64(len(stream.Records))/stream.Bytes }
	c.say("writing")

	var all []*sample.History
	if s.wants("partitions") {
		counts := slices.Repeat([]int64{1}, s.partitions)
		deep := min(s.deep, s.partitions)
		for i := range deep {
			counts[i*s.partitions/deep] = recordsIn(deepBytes)
		}
		if wide, err = c.writeHistory(ctx, stream, counts...); err != nil {
			return nil, nil, err
		}
		all = append(all, wide)
	}
	if s.wants("offsets", "lookups", "retries") {
		if long, err = c.writeHistory(ctx, stream, recordsIn(longTopics*s.topicBytes())); err != nil {
			return nil, nil, err
		}
		all = append(all, long)
	}

	if err := errors.Join(s.compress(ctx, c, "the reads", all...), c.syncFiles()); err != nil {
		return nil, nil, err
	}
	c.report("data directory, MB: for the reads", float64(diskBytes(c.dataDir(1)))/1e6)
	for _, h := range all {
		if _, err := c.readBack(ctx, h); err != nil {
			return nil, nil, err
		}
	}
	return wide, long, nil
}

// timedFor is timed for work that ends at the latest after a limit.
func (c *cluster) timedFor(ctx context.Context, limit time.Duration, name string, run func(context.Context) (int64, error)) error {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, errTimeIsUp)
	defer cancel()
	return c.timed(name+": per second", name+": CPU, us each", func() (int64, error) {
		units, err := run(ctx)
		if errors.Is(err, errTimeIsUp) {
			return units, nil
		}
		return units, err
	})
}

func (s *study) smallFetches(ctx context.Context, c *cluster, h *sample.History) error {
	name := fmt.Sprintf("records in fetches of 16 KiB from %d partitions", s.partitions)
	return c.timedFor(ctx, readTimes*s.time, name, func(ctx context.Context) (int64, error) {
		return c.readBack(ctx, h, kgo.FetchMaxPartitionBytes(smallFetchBytes))
	})
}

// spreadOffsets has each of several consumers read a part of one partition.
func (s *study) spreadOffsets(ctx context.Context, c *cluster, h *sample.History) error {
	name := fmt.Sprintf("records in fetches of 16 KiB at %d offsets of a partition", spreadConsumers)
	return c.timedFor(ctx, readTimes*s.time, name, func(ctx context.Context) (int64, error) {
		var total atomic.Int64
		err := inParallel(spreadConsumers, func(i int) error {
			from, to := h.Ends[0]*int64(i)/spreadConsumers, h.Ends[0]*int64(i+1)/spreadConsumers
			read, err := h.ReadBetween(ctx, c.node(1).Address, []int64{from}, []int64{to}, kgo.FetchMaxPartitionBytes(smallFetchBytes))
			total.Add(read)
			if errors.Is(err, errTimeIsUp) { // It must not hide the error of another consumer.
				return nil
			}
			return err
		})
		return total.Load(), err
	})
}

func inParallel(count int, run func(i int) error) error {
	failures := make([]error, count)
	var running sync.WaitGroup
	for i := range count {
		running.Go(func() { failures[i] = run(i) })
	}
	running.Wait()
	return errors.Join(failures...)
}

// lookups asks for the times of random records, one after another.
func (s *study) lookups(ctx context.Context, c *cluster, h *sample.History) error {
	conn, err := wire.Dial(ctx, c.node(1).Address)
	if err != nil {
		return err
	}
	defer conn.Close()

	return c.timedFor(ctx, s.time, "lookups by time", func(ctx context.Context) (done int64, _ error) {
		for ; ctx.Err() == nil; done++ {
			offset := rand.Int64N(h.Ends[0])
			_, timestamp := h.At(0, offset)
			r, err := wire.Call[*kmsg.ListOffsetsResponse](conn, &kmsg.ListOffsetsRequest{Version: 3, ReplicaID: -1,
				Topics: []kmsg.ListOffsetsRequestTopic{
					{Topic: h.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: timestamp}}}}})
			if err != nil || len(r.Topics) == 0 || len(r.Topics[0].Partitions) == 0 {
				return done, errors.Join(err, errIncomplete)
			}
			if got := r.Topics[0].Partitions[0]; got.ErrorCode != 0 || got.Offset != offset || got.Timestamp != timestamp {
				return done, errors.Join(kerr.ErrorForCode(got.ErrorCode),
					fmt.Errorf("the time %d is that of offset %d, but offset %d of %d was found", timestamp, offset, got.Offset, got.Timestamp))
			}
		}
		return done, context.Cause(ctx)
	})
}

// retries has the member of a new share group take one record at a time, release it, and accept it when it comes again.
func (s *study) retries(ctx context.Context, c *cluster, h *sample.History) error {
	group := fmt.Sprint("retries-", time.Now().UnixNano())
	if err := c.configure(ctx, kmsg.ConfigResourceTypeGroupConfig, group, "share.auto.offset.reset", "earliest"); err != nil {
		return err
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(c.node(1).Address), kgo.ConsumeTopics(h.Topic),
		kgo.ShareGroup(group), kgo.ShareMaxRecords(1), kgo.ShareMaxRecordsStrict())
	if err != nil {
		return err
	}
	defer client.Close()

	var accepted int64
	deliveries := map[int64]int32{}
	take := func(ctx context.Context) error {
		fetches, err := sample.Poll(ctx, client)
		for r := range fetches.RecordsAll() {
			deliveries[r.Offset]++
			if n := deliveries[r.Offset]; n > 2 || n != r.DeliveryCount() {
				return fmt.Errorf("delivery %d of offset %d has the count %d", n, r.Offset, r.DeliveryCount())
			}
			err = errors.Join(err, h.Check(r))
			if r.DeliveryCount() == 1 {
				r.Ack(kgo.AckRelease)
			} else {
				r.Ack(kgo.AckAccept)
				accepted++
			}
		}
		return err
	}
	for len(deliveries) == 0 { // The time to join the group does not count.
		if err := take(ctx); err != nil {
			return err
		}
	}

	return c.timedFor(ctx, s.time, "single records that a share group retries", func(ctx context.Context) (_ int64, err error) {
		for accepted < h.Ends[0] && err == nil {
			err = take(ctx)
		}
		return accepted, err
	})
}
