package sample

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Replay has a franz-go consumer read a whole topic, and compares each record. It returns the bytes of the responses for a record.
func (h *History) Replay(ctx context.Context, broker string, options ...kgo.Opt) (float64, error) {
	var received ReceivedBytes
	records, err := h.ReadBetween(ctx, broker, make([]int64, len(h.Ends)), h.Ends, append(options, kgo.WithHooks(&received))...)
	return float64(received.Load()) / float64(records), err
}

// ReceivedBytes is a hook that counts a client's responses.
type ReceivedBytes struct{ atomic.Int64 }

// OnBrokerRead implements kgo.HookBrokerRead.
func (r *ReceivedBytes) OnBrokerRead(_ kgo.BrokerMetadata, _ int16, bytes int, _, _ time.Duration, _ error) {
	r.Add(int64(bytes))
}

// ReadBetween compares the offsets [from, to) of each partition with what was written. It returns their number, or after an error the
// number read so far.
func (h *History) ReadBetween(ctx context.Context, broker string, from, to []int64, options ...kgo.Opt) (read int64, err error) {
	var total int64
	offsets := map[int32]kgo.Offset{}
	for p := range from {
		offsets[int32(p)] = kgo.NewOffset().At(from[p])
		total += to[p] - from[p]
	}
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(broker), kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{h.Topic: offsets}))...)
	if err != nil {
		return 0, err
	}
	defer client.Close()

	next := slices.Clone(from)
	for read < total {
		fetches, err := Poll(ctx, client)
		if err != nil {
			return read, fmt.Errorf("%s: after %d of %d records: %w", h.Name, read, total, err)
		}
		for r := range fetches.RecordsAll() {
			if next[r.Partition] == to[r.Partition] && to[r.Partition] < h.Ends[r.Partition] {
				continue
			}
			if r.Offset != next[r.Partition] || r.Offset >= h.Ends[r.Partition] {
				return read, fmt.Errorf("%s: %s-%d returns offset %d where %d of %d is due",
					h.Name, h.Topic, r.Partition, r.Offset, next[r.Partition], h.Ends[r.Partition])
			}
			if err := h.Check(r); err != nil {
				return read, err
			}
			next[r.Partition]++
			read++
		}
	}
	return read, nil
}

var errNoRecords = errors.New("no record has come for a minute")

// Poll returns a consumer's next records, or the cause for which ctx has ended.
func Poll(ctx context.Context, client *kgo.Client) (kgo.Fetches, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, time.Minute, errNoRecords)
	defer cancel()
	fetches := client.PollFetches(ctx)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return fetches, fetches.Err()
}
