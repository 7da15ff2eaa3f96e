package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench"
	"millrace/bench/wire"
)

// This file writes a corpus to topics, and compares what they return with it.

const (
	// Records are recordGapMs apart, give or take one, since equal or even times would shrink too well. The first is historyAge old, so
	// that none is in the future or beyond retention.
	recordGapMs = 2
	historyAge  = 72 * time.Hour

	// A producer sends up to this much before it reads the responses, which must fit in the socket's buffers.
	burstRequests = 256
	burstBytes    = 1 << 20
)

// batching is how a producer sends records.
type batching struct {
	name    string
	codec   string
	records int
}

func singleRecords() batching { return batching{"uncompressed single records", "none", 1} }
func smallBatches() batching  { return batching{"lz4, 20 a batch", "lz4", 20} }
func largeBatches() batching  { return batching{"zstd, 500 a batch", "zstd", 500} }

// stream is the endless repetition of a corpus. One pass is encoded ahead, so that a producer costs little CPU.
type stream struct {
	*corpus
	batching batching
	times    []int64 // of the first pass
	batches  [][]byte
	firsts   []int64 // The index of each batch's first record, and then the number of records.
}

func newStream(c *corpus, b batching) (*stream, error) {
	compress, err := bench.Compressor(b.codec)
	if err != nil {
		return nil, err
	}
	s := &stream{corpus: c, batching: b, firsts: []int64{0}}
	began := time.Now().Add(-historyAge).UnixMilli()
	jitter := rand.New(rand.NewPCG(1, 1))

	var records []wire.Record
	size := 0
	for i, r := range c.records {
		s.times = append(s.times, began+int64(i)*recordGapMs+jitter.Int64N(recordGapMs))
		records = append(records, wire.Record{Key: r.key, Value: r.value, TimestampMs: s.times[i]})
		size += r.size()
		if i+1 == len(c.records) || len(records) == b.records || size+c.records[i+1].size() > batchBytesMax {
			batch, _ := wire.AppendRecords(nil, records, compress)
			s.batches = append(s.batches, batch)
			s.firsts = append(s.firsts, int64(i+1))
			records, size = records[:0], 0
		}
	}
	return s, nil
}

// recordsFor returns the number of records in the whole passes that come closest to some bytes.
func (s *stream) recordsFor(bytes int64) int64 {
	return max(1, (bytes+s.bytes/2)/s.bytes) * int64(len(s.records))
}

// at returns a record and its timestamp.
func (s *stream) at(index int64) (sampleRecord, int64) {
	within := index % int64(len(s.records))
	return s.records[within], s.times[within] + (index-within)*recordGapMs
}

// history is a topic whose partitions each hold a stretch of a stream. Different goroutines may write different partitions.
type history struct {
	*stream
	topic    string
	producer int64
	acks     int16
	shift    int     // How many batches further on in the corpus each partition begins.
	ends     []int64 // The log end of each partition.
}

// origin returns the index of a partition's first record. The partitions begin with batches that are spread over the corpus.
func (h *history) origin(partition int32) int64 {
	const stride = 7919 // A prime, so that neighbours are far apart.
	return h.firsts[(int(partition)*stride+h.shift)%len(h.batches)]
}

func (h *history) total() (records int64) {
	for _, end := range h.ends {
		records += end
	}
	return records
}

// appendNext appends the request with the next batch of each partition, and counts their records as written.
func (h *history) appendNext(dst []byte, partitions ...int32) []byte {
	return wire.AppendProduce(dst, h.topic, partitions, h.acks, requestTimeoutMs, h.appendBatch)
}

func (h *history) appendBatch(dst []byte, partition int32) []byte {
	index := h.origin(partition) + h.ends[partition]
	within := index % int64(len(h.records))
	i, _ := slices.BinarySearch(h.firsts, within)

	start := len(dst)
	dst = append(dst, h.batches[i]...)
	wire.Postpone(dst[start:], (index-within)*recordGapMs)
	wire.Stamp(dst[start:], h.producer, 0, int32(h.ends[partition]))
	h.ends[partition] += h.firsts[i+1] - within
	return dst
}

// write sends batches as fast as the broker takes them, to the partitions that next names until it returns false.
func (h *history) write(conn *wire.Conn, next func() (partition int32, more bool)) error {
	var burst []byte
	for {
		requests := 0
		for burst = burst[:0]; requests < burstRequests && len(burst) < burstBytes; requests++ {
			partition, more := next()
			if !more {
				break
			}
			burst = h.appendNext(burst, partition)
		}
		if requests == 0 {
			return nil
		}

		err := conn.Write(burst)
		for ; requests > 0 && err == nil; requests-- {
			err = awaitAcks(conn)
		}
		if err != nil {
			return fmt.Errorf("write %s: %w", h.name, err)
		}
	}
}

// check fails unless a record is the one that was written at its offset.
func (h *history) check(got *kgo.Record) error {
	want, timestamp := h.at(h.origin(got.Partition) + got.Offset)
	sameKey := bytes.Equal(got.Key, want.key) && (got.Key == nil) == (want.key == nil)
	if !sameKey || !bytes.Equal(got.Value, want.value) || got.Timestamp.UnixMilli() != timestamp {
		return fmt.Errorf("%s: offset %d of %s-%d has the key %.40q, the value %.80q and the time %d, but %.40q, %.80q and %d were written",
			h.name, got.Offset, h.topic, got.Partition, got.Key, got.Value, got.Timestamp.UnixMilli(), want.key, want.value, timestamp)
	}
	return nil
}

// newHistory makes an empty topic on the first node, for an idempotent producer. Its records stay plain until setAge.
func (c *cluster) newHistory(ctx context.Context, s *stream, partitions int) (*history, error) {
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
func (c *cluster) openHistory(ctx context.Context, s *stream, topic string, partitions int) (*history, error) {
	h := &history{stream: s, topic: topic, acks: -1, ends: make([]int64, partitions)}
	return h, c.await(ctx, func() error {
		r, err := ask[*kmsg.InitProducerIDResponse](ctx, c.node(1).Address, &kmsg.InitProducerIDRequest{Version: 1})
		if err != nil {
			return err
		}
		h.producer = r.ProducerID
		return kerr.ErrorForCode(r.ErrorCode)
	})
}

// writeHistory makes a topic with a partition for each count, and writes batches until each has at least that many records.
func (c *cluster) writeHistory(ctx context.Context, s *stream, counts ...int64) (*history, error) {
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
	return h, h.write(conn, func() (int32, bool) {
		for partition < len(counts) && h.ends[partition] >= counts[partition] {
			partition++
		}
		return int32(partition), partition < len(counts)
	})
}

// readBack compares all records of a topic with what was written, and returns their number.
func (c *cluster) readBack(ctx context.Context, h *history, options ...kgo.Opt) (int64, error) {
	return c.readBetween(ctx, h, make([]int64, len(h.ends)), h.ends, options...)
}

// readBetween is readBack for the offsets [from, to) of each partition. After an error it returns the number read so far.
func (c *cluster) readBetween(ctx context.Context, h *history, from, to []int64, options ...kgo.Opt) (read int64, err error) {
	var total int64
	offsets := map[int32]kgo.Offset{}
	for p := range from {
		offsets[int32(p)] = kgo.NewOffset().At(from[p])
		total += to[p] - from[p]
	}
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(c.node(1).Address), kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{h.topic: offsets}))...)
	if err != nil {
		return 0, err
	}
	defer client.Close()

	next := slices.Clone(from)
	for read < total {
		fetches, err := poll(ctx, client)
		if err != nil {
			return read, fmt.Errorf("%s: after %d of %d records: %w", h.name, read, total, err)
		}
		for r := range fetches.RecordsAll() {
			if next[r.Partition] == to[r.Partition] && to[r.Partition] < h.ends[r.Partition] {
				continue
			}
			if r.Offset != next[r.Partition] || r.Offset >= h.ends[r.Partition] {
				return read, fmt.Errorf("%s: %s-%d returns offset %d where %d of %d is due",
					h.name, h.topic, r.Partition, r.Offset, next[r.Partition], h.ends[r.Partition])
			}
			if err := h.check(r); err != nil {
				return read, err
			}
			next[r.Partition]++
			read++
		}
	}
	return read, nil
}

var errNoRecords = errors.New("no record has come for a minute")

// poll returns a consumer's next records, or the cause for which ctx has ended.
func poll(ctx context.Context, client *kgo.Client) (kgo.Fetches, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, time.Minute, errNoRecords)
	defer cancel()
	fetches := client.PollFetches(ctx)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return fetches, fetches.Err()
}
