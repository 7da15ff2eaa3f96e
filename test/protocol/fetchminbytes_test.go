package protocol

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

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

func TestE31MinBytesWithABacklog(t *testing.T) {
	const limit = 200_000
	b, c := start(t)
	f := func(codec int16, size, count, batches int) {
		t.Helper()
		topic := b.NewTopic(t, 2, nil)
		value := make([]byte, size)
		rand.Read(value)
		for i := range 2 * batches {
			c.MustProduce(topic, int32(i%2), bt.BatchOf(slices.Repeat([]string{string(value)}, count)...).Compressed(codec))
		}
		from := []bt.FetchFrom{{Partition: 0, BytesMax: limit}, {Partition: 1, BytesMax: limit}}
		for _, version := range []int16{9, 12, 12} { // The first bypasses the cache, and the second fills it.
			short := bt.FetchRequest(version, 0, topic, from...)
			short.MaxBytes = limit * 3 / 2
			for what, p := range map[string]kmsg.FetchResponseTopicPartition{
				"one full partition":  fetchWithoutWaiting(c, bt.FetchRequest(version, 0, topic, from[0]), limit),
				"two full partitions": fetchWithoutWaiting(c, bt.FetchRequest(version, 0, topic, from...), 2*limit),
				"a full response":     fetchWithoutWaiting(c, short, 100*limit),
			} {
				bt.Want(t, fmt.Sprintf("records of %d bytes, v%d, %s", size, version, what), len(p.RecordBatches) > 0, true)
			}
		}
		req, began := bt.FetchRequest(12, 50, topic, from[0]), time.Now()
		req.MinBytes = 2 * limit
		c.FetchParts(req)
		bt.Want(t, "it waited for more than the partition's limit", time.Since(began) >= 50*time.Millisecond, true)
	}
	f(bt.None, 10, 900, 20)
	f(bt.None, 1000, 15, 20)
	f(bt.None, 1000, 300, 1)
	f(bt.None, 120_000, 1, 2)
	f(bt.LZ4, 30_000, 1, 10)
}

// mapSegment reads a partition's first segment once, since the fetch that has to open it never waits.
func mapSegment(c *bt.Conn, topic bt.Topic) {
	c.FetchParts(bt.FetchRequest(9, 0, topic, bt.FetchFrom{}))
}

func TestE31MinBytesWithAnOversizedFirstBatch(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	c.MustProduce(topic, 0, bt.BatchOf(strings.Repeat("v", 100_000)))
	mapSegment(c, topic)
	p := fetchWithoutWaiting(c, bt.FetchRequest(9, 0, topic, bt.FetchFrom{BytesMax: 1000}), 50_000)
	bt.Want(t, "batches", len(decoded(t, "records", p.RecordBatches)), 1)
}

func TestE33ShareFetchWithMinBytesAndABacklog(t *testing.T) {
	b, c := start(t)
	f := func(minBytes int32, sizes ...int) {
		t.Helper()
		q := workQueueOn(t, b, b.NewTopic(t, 1, map[string]string{"segment.bytes": "1048576", "max.message.bytes": "2000000"}), nil)
		for _, size := range sizes {
			c.MustProduce(q.topic, 0, bt.BatchOf(strings.Repeat("v", size)))
		}
		mapSegment(c, q.topic)
		got := q.a.Take(func(r *kmsg.ShareFetchRequest) { r.MinBytes = minBytes })
		bt.Want(t, got+" begins with the first record", strings.HasPrefix(got, "0-"), true)
	}
	f(100_000, 10, 300_000)                 // The read ends before the large record.
	f(1_500_000, 600_000, 600_000, 600_000) // No segment has enough.
}

func TestE31MinBytesBeforeAnOpenTransaction(t *testing.T) {
	const stable, wait = 10_000, 50
	b, c := start(t)
	f := func(size, count int, limit int32) {
		t.Helper()
		topic := b.NewTopic(t, 1, nil)
		c.MustProduce(topic, 0, bt.BatchOf(strings.Repeat("v", stable)))
		x := c.NewTransactor(topic)
		for range count {
			codes(t, "produce", "[0]", x.Produce(12, strings.Repeat("v", size)))
		}
		mapSegment(c, topic)
		request := func() *kmsg.FetchRequest {
			req := bt.CommittedFetch(topic, bt.FetchFrom{})
			req.Version, req.MaxBytes = 9, limit // This version bypasses the cache.
			return req
		}
		req, began := request(), time.Now()
		req.MinBytes, req.MaxWaitMillis = 2*stable, wait
		bt.Want(t, "batches", len(decoded(t, "records", c.FetchParts(req)[0].RecordBatches)), 1)
		bt.Want(t, fmt.Sprintf("it waited before %d records of %d bytes", count, size), time.Since(began) >= wait*time.Millisecond, true)

		fetchWithoutWaiting(c, request(), stable)
		req = request()
		req.IsolationLevel = 0
		fetchWithoutWaiting(c, req, 2*stable)
		codes(t, "commit", "[0]", x.End(5, true))
		fetchWithoutWaiting(c, request(), 2*stable)
	}
	b.SkipOnKafka(t, "it answers CONCURRENT_TRANSACTIONS rather than wait")
	f(30_000, 1, 1<<20)
	f(300_000, 1, 100_000) // The read ends before the transaction.
	f(5000, 40, 100_000)   // The transaction would fill the response.
}

func TestE33ShareFetchWithMinBytesBeforeAnOpenTransaction(t *testing.T) {
	const wait = 50
	q := newWorkQueue(t, []int{2}, "share.isolation.level=read_committed")
	q.see("0-1#1, ok", q.a.Take(), q.a.AckAll("a"))
	q.produce(2)
	codes(t, "produce", "[0]", q.conn.NewTransactor(q.topic).Produce(12, strings.Repeat("v", 30_000)))
	mapSegment(q.conn, q.topic)
	began := time.Now()
	q.see("2-3#1", q.a.Poll(func(r *kmsg.ShareFetchRequest) { r.MinBytes, r.MaxWaitMillis = 20_000, wait }))
	bt.Want(t, "it waited for MinBytes", time.Since(began) >= wait*time.Millisecond, true)
}
