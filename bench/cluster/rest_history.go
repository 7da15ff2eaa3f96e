package main

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/internal/figures"
	"millrace/bench/sample"
	"millrace/bench/wire"
)

// This file writes a corpus to topics, and compares what they return with it.

// recordGap is long enough for each record to have a time of its own, by which lookups find it.
const recordGap = 2 * time.Millisecond

func batching(name, codec string, records int) sample.Batching {
	return sample.Batching{Name: name, Codec: codec, Records: records, Gap: recordGap}
}

func singleRecords() sample.Batching { return batching("uncompressed single records", "none", 1) }
func smallBatches() sample.Batching  { return batching(figures.SmallBatches, "lz4", 20) }
func largeBatches() sample.Batching  { return batching(figures.LargeBatches, "zstd", 500) }

// newHistory makes an empty topic on the first node, for an idempotent producer. Its records stay plain until setAge.
func (c *cluster) newHistory(ctx context.Context, s *sample.Stream, partitions int) (*sample.History, error) {
	topic, err := c.createTopic(ctx, slices.Repeat([][]int32{{1}}, partitions)...)
	if err != nil {
		return nil, err
	}
	h, err := c.openHistory(ctx, s, topic, partitions)
	if err != nil {
		return nil, err
	}
	if _, err := c.setAge(ctx, h, -1); err != nil {
		return nil, err
	}
	return h, c.configure(ctx, kmsg.ConfigResourceTypeTopic, topic, "min.insync.replicas", "1")
}

// openHistory returns the history of a new idempotent producer with acks=all.
func (c *cluster) openHistory(ctx context.Context, s *sample.Stream, topic string, partitions int) (*sample.History, error) {
	h := &sample.History{Stream: s, Topic: topic, Acks: -1, Ends: make([]int64, partitions)}
	return h, c.await(ctx, func() error {
		r, err := ask[*kmsg.InitProducerIDResponse](ctx, c.node(1).Address, &kmsg.InitProducerIDRequest{Version: 1})
		if err != nil {
			return err
		}
		h.Producer = r.ProducerID
		return kerr.ErrorForCode(r.ErrorCode)
	})
}

// writeHistory makes a topic with a partition for each count, and writes batches until each has at least that many records.
func (c *cluster) writeHistory(ctx context.Context, s *sample.Stream, counts ...int64) (*sample.History, error) {
	h, err := c.newHistory(ctx, s, len(counts))
	if err != nil {
		return nil, err
	}
	conn, err := wire.Dial(ctx, c.node(1).Address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()

	partition := 0
	return h, h.Write(conn, func() (int32, bool) {
		for partition < len(counts) && h.Ends[partition] >= counts[partition] {
			partition++
		}
		return int32(partition), partition < len(counts)
	})
}

// readBack compares all records of a topic with what was written, and returns their number.
func (c *cluster) readBack(ctx context.Context, h *sample.History, options ...kgo.Opt) (int64, error) {
	return h.ReadBetween(ctx, c.node(1).Address, make([]int64, len(h.Ends)), h.Ends, options...)
}
