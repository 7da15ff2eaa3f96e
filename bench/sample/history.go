package sample

import (
	"bytes"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/wire"
)

const (
	// A producer sends up to this much before it reads the responses, which must fit in the socket's buffers.
	burstRequests = 256
	burstBytes    = 1 << 20

	requestTimeoutMs = 60_000
)

// History is a topic whose partitions each hold a stretch of a stream. Different goroutines may write different partitions.
type History struct {
	*Stream
	Topic    string
	Producer int64
	Acks     int16
	Shift    int     // How many batches further on in the corpus each partition begins.
	Ends     []int64 // The log end of each partition.
	// SentBytes is the size of the batches so far.
	SentBytes atomic.Int64
}

// origin returns the index of a partition's first record. The partitions begin at equal distances in the corpus.
func (h *History) origin(partition int32) int64 {
	return h.firsts[(int(partition)*len(h.batches)/len(h.Ends)+h.Shift)%len(h.batches)]
}

// Total returns the number of records in all partitions.
func (h *History) Total() (records int64) {
	for _, end := range h.Ends {
		records += end
	}
	return records
}

// At returns the record at an offset, and its timestamp.
func (h *History) At(partition int32, offset int64) (*kgo.Record, int64) {
	return h.at(h.origin(partition) + offset)
}

// AppendNext appends the request with the next batch of each partition, and counts their records as written.
func (h *History) AppendNext(dst []byte, partitions ...int32) []byte {
	return wire.AppendProduce(dst, h.Topic, partitions, h.Acks, requestTimeoutMs, h.appendBatch)
}

func (h *History) appendBatch(dst []byte, partition int32) []byte {
	index := h.origin(partition) + h.Ends[partition]
	pass, within := index/int64(len(h.Records)), index%int64(len(h.Records))
	i, _ := slices.BinarySearch(h.firsts, within)

	start := len(dst)
	dst = append(dst, h.batches[i]...)
	wire.Postpone(dst[start:], pass*h.passMs)
	wire.Stamp(dst[start:], h.Producer, 0, int32(h.Ends[partition]))
	h.Ends[partition] += h.firsts[i+1] - within
	h.SentBytes.Add(int64(len(h.batches[i])))
	return dst
}

// Write sends batches as fast as the broker takes them, to the partitions that next names until it returns false.
func (h *History) Write(conn *wire.Conn, next func() (partition int32, more bool)) error {
	var burst []byte
	for {
		requests := 0
		for burst = burst[:0]; requests < burstRequests && len(burst) < burstBytes; requests++ {
			partition, more := next()
			if !more {
				break
			}
			burst = h.AppendNext(burst, partition)
		}
		if requests == 0 {
			return nil
		}

		err := conn.Write(burst)
		for ; requests > 0 && err == nil; requests-- {
			err = conn.AwaitAcks()
		}
		if err != nil {
			return fmt.Errorf("write %s: %w", h.Name, err)
		}
	}
}

// Check fails unless a record is the one that was written at its offset.
func (h *History) Check(got *kgo.Record) error {
	want, timestamp := h.At(got.Partition, got.Offset)
	same := func(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }
	if !same(got.Key, want.Key) || !same(got.Value, want.Value) || got.Timestamp.UnixMilli() != timestamp {
		return fmt.Errorf("%s: offset %d of %s-%d has the key %.40q, the value %.80q and the time %d, but %.40q, %.80q and %d were written",
			h.Name, got.Offset, h.Topic, got.Partition, got.Key, got.Value, got.Timestamp.UnixMilli(), want.Key, want.Value, timestamp)
	}
	if !slices.EqualFunc(got.Headers, want.Headers, func(a, b kgo.RecordHeader) bool { return a.Key == b.Key && same(a.Value, b.Value) }) {
		return fmt.Errorf("%s: offset %d of %s-%d has the headers %.80q, but %.80q were written",
			h.Name, got.Offset, h.Topic, got.Partition, got.Headers, want.Headers)
	}
	return nil
}
