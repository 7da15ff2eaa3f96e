package limits

import (
	"crypto/rand"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// The frame and its decoded form each fit into queued.max.request.bytes, but not both.
func TestRequestDoesNotWaitForMemoryThatItHolds(t *testing.T) {
	b := bt.Start(t, map[string]string{"socket.request.max.bytes": "7000000", "queued.max.request.bytes": "8388608",
		"millrace.net.loops": "1", "millrace.produce.decoded.bytes.max": "4194304"})
	req := &kmsg.ListGroupsRequest{StatesFilter: slices.Repeat([]string{strings.Repeat("s", 30_000)}, 100)}
	req.UnknownTags.Set(7, make([]byte, 3_000_000))
	bt.Want(t, "error code", bt.Dial(t, b.Addr).Request(req, 4).(*kmsg.ListGroupsResponse).ErrorCode, 0)
}

// The batch needs the overdraft twice, since it is decoded before the coordinator is asked and again afterwards.
func TestT54TransactionBeginsWithABatchThatNeedsTheOverdraft(t *testing.T) {
	b := bt.Start(t, map[string]string{"socket.request.max.bytes": "7000000", "queued.max.request.bytes": "8388608",
		"message.max.bytes": "6000000", "millrace.produce.decoded.bytes.max": "6000000"})
	c := bt.Dial(t, b.Addr)
	value := make([]byte, 5_000_000)
	rand.Read(value)

	for _, version := range []int16{9, 12} {
		x := c.NewTransactor(b.NewTopic(t, 1, nil))
		if version < 12 {
			bt.Want(t, "AddPartitionsToTxn", x.Add(0), bt.ErrNone)
		}
		batch := bt.BatchOf(string(value)).Idempotent(x.ProducerID, x.Epoch, 0).Compressed(bt.Snappy)
		batch.Attributes |= bt.TransactionalBit
		req := x.ProduceRequest("")
		req.Topics[0].Partitions[0].Records = batch.Encode()
		bt.Want(t, "Produce", c.Request(req, version).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode, bt.ErrNone)
	}
}

// startWithSmallBudget starts a broker whose budget has no room to decompress a large batch beside the frame of another.
func startWithSmallBudget(t *testing.T) *bt.Broker {
	return bt.Start(t, map[string]string{"socket.request.max.bytes": "4000000", "queued.max.request.bytes": "8388608",
		"message.max.bytes": "3900000", "millrace.produce.decoded.bytes.max": "4000000", "millrace.net.loops": "2"})
}

func TestL21BatchesWaitForMemoryToBeDecompressedIn(t *testing.T) {
	const producers, rounds = 8, 3
	b := startWithSmallBudget(t)
	value := make([]byte, 1_900_000)
	rand.Read(value)

	f := func(what string, version int16, records []byte, configs map[string]string) {
		topic := b.NewTopic(t, 1, configs)
		var all sync.WaitGroup
		for range producers {
			c := bt.Dial(t, b.Addr)
			all.Go(func() {
				for range rounds {
					bt.Want(t, what, c.ProduceParts(version, -1, topic, bt.Part{Records: records})[0].ErrorCode, bt.ErrNone)
				}
			})
		}
		all.Wait()
		bt.Want(t, what+": log end", bt.Dial(t, b.Addr).LogEnd(topic, 0), producers*rounds)
	}
	batch := bt.BatchOf(string(value))
	f("compressed by the broker", 9, batch.Encode(), map[string]string{"compression.type": "lz4"})
	f("compressed by the producer", 9, batch.Compressed(bt.Snappy).Encode(), nil)
	f("of an old client", 2, bt.MessageSet(bt.Wrapped(bt.Snappy, bt.Messages(1, bt.Now(), string(value))...)), nil)
}

func TestL21RequestExpandsToSeveralTimesTheBudget(t *testing.T) {
	const partitions, records = 12, 3000
	b := startWithSmallBudget(t)
	topic := b.NewTopic(t, partitions, nil)
	batch := bt.BatchOf(slices.Repeat([]string{strings.Repeat("v", 1000)}, records)...).Compressed(bt.Zstd).Encode()
	var parts []bt.Part
	for p := range int32(partitions) {
		parts = append(parts, bt.Part{Partition: p, Records: batch})
	}

	c := bt.Dial(t, b.Addr)
	for _, answer := range c.ProduceParts(9, -1, topic, parts...) {
		bt.Want(t, "error code", answer.ErrorCode, bt.ErrNone)
		bt.Want(t, "log end", c.LogEnd(topic, answer.Partition), records)
	}
	bt.Eventually(t, "nothing is charged", func() bool { return b.Metric(t, "millrace_net_inflight_bytes") == 0 })
}
