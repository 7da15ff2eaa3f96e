package limits

import (
	"crypto/rand"
	"slices"
	"strings"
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
