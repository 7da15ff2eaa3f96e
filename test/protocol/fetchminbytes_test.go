package protocol

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// fetchWithoutWaiting fails the test if the broker waits, since the long poll would outlast the connection's timeout.
func fetchWithoutWaiting(c *bt.Conn, req *kmsg.FetchRequest, minBytes int) kmsg.FetchResponseTopicPartition {
	req.MinBytes, req.MaxWaitMillis = int32(minBytes), 2*int32(bt.Patience.Milliseconds())
	return c.FetchParts(req)[0]
}

func TestT51MinBytesBehindManyAbortedTransactions(t *testing.T) {
	bt.Long(t)
	x := newTransactor(t)
	for i := range int64(300) {
		codes(t, "produce and abort", "[0 0]", x.Produce(12, "aborted"), x.End(5, false))
		x.AwaitState("CompleteAbort")
		x.Conn.Fetch(x.Topic, 0, 2*i) // a reader that keeps up makes the broker cache
	}
	const minBytes = 100_000
	x.Conn.MustProduce(x.Topic, 0, bt.BatchOf(strings.Repeat("v", minBytes)))

	var got []bt.Record
	for from := int64(0); len(got) == 0; {
		p := fetchWithoutWaiting(x.Conn, bt.CommittedFetch(x.Topic, bt.FetchFrom{Offset: from}), minBytes)
		records, next, err := bt.Delivered(p, from)
		if err != nil || next <= from {
			t.Fatalf("from offset %d up to %d: %v", from, next, err)
		}
		got, from = records, next
	}
	bt.Want(t, "offset of the first committed record", got[0].Offset, 600)
}

func TestE29MinBytesBehindTheEndOfASegment(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, map[string]string{"segment.bytes": "1048576"})
	const count, size = 8, 300_000
	for range count {
		c.MustProduce(topic, 0, bt.BatchOf(strings.Repeat("v", size)))
	}
	for offset := range int64(count - 1) { // two records are enough, and some pair lies in two segments
		p := fetchWithoutWaiting(c, bt.FetchRequest(9, 0, topic, bt.FetchFrom{Offset: offset}), size*3/2)
		bt.Want(t, "first offset", decoded(t, "records", p.RecordBatches)[0].Records[0].Offset, offset)
	}
}
