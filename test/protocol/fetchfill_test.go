package protocol

import (
	"slices"
	"strings"
	"testing"

	bt "millrace/test/brokertest"
)

func TestE32TinyRecordsFillAResponse(t *testing.T) {
	const limit, partitions = 1 << 20, 8
	b, c := start(t)
	value := strings.Repeat("v", 10)
	tiny := bt.BatchOf(slices.Repeat([]string{value}, 900)...) // about the 16 KiB of Java's producer
	f := func(what string, topic bt.Topic, responseMax int32, least int, from ...bt.FetchFrom) {
		t.Helper()
		req, total := bt.FetchRequest(9, 0, topic, from...), 0 // This version bypasses the cache.
		req.MaxBytes = responseMax
		for range 4 { // A connection's responses grow.
			total = 0
			for _, p := range c.FetchParts(req) {
				total += len(p.RecordBatches)
			}
		}
		if total < least || total > limit {
			t.Errorf("%s: %d bytes, want %d to %d", what, total, least, limit)
		}
	}
	long, wide := b.NewTopic(t, 1, nil), b.NewTopic(t, partitions, nil)
	var all []bt.FetchFrom
	for i := range int32(80) {
		c.MustProduce(long, 0, tiny)
		c.MustProduce(wide, i%partitions, tiny)
	}
	for p := range int32(partitions) {
		all = append(all, bt.FetchFrom{Partition: p})
	}
	f("the partition's limit", long, 50<<20, limit*9/10, bt.FetchFrom{BytesMax: limit})
	f("inside a batch", long, 50<<20, limit*9/10, bt.FetchFrom{Offset: 1234, BytesMax: limit})
	f("the response's limit", wide, limit, limit*9/10, all...)

	for range 30 {
		c.MustProduce(long, 0, bt.BatchOf(slices.Repeat([]string{strings.Repeat("v", 1000)}, 100)...))
	}
	f("large records after tiny ones", long, 50<<20, limit*9/10, bt.FetchFrom{Offset: 79 * 900, BytesMax: limit})
}

func TestE32BatchesThatJustFitAreServed(t *testing.T) {
	b, c := start(t)
	f := func(what string, record bt.Record) {
		t.Helper()
		topic, records := b.NewTopic(t, 1, nil), slices.Repeat([]bt.Record{record}, 700)
		for i := range records {
			records[i].Timestamp = record.Timestamp + int64(i/100)
		}
		batch := bt.NewBatch(records...)
		for range 12 {
			c.MustProduce(topic, 0, batch)
		}
		for _, batches := range []int{2, 3, 4} {
			limit := batches * len(batch.Encode())
			p := c.FetchParts(bt.FetchRequest(9, 0, topic, bt.FetchFrom{Offset: 700, BytesMax: int32(limit)}))[0]
			bt.Want(t, what, len(p.RecordBatches), limit)
		}
	}
	f("values", bt.Record{Value: []byte("0123456789"), Timestamp: bt.Now()})
	f("keys and values", bt.Record{Key: []byte("key"), Value: []byte("value"), Timestamp: bt.Now()})
}

func TestE32SmallBatchesFillASmallResponse(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	batch := bt.NewBatch(bt.Record{Key: []byte("key"), Value: []byte("value"), Timestamp: bt.Now()})
	for range 10 {
		c.MustProduce(topic, 0, batch)
	}
	p := c.FetchParts(bt.FetchRequest(9, 0, topic, bt.FetchFrom{BytesMax: int32(len(batch.Encode()) * 9 / 2)}))[0]
	bt.Want(t, "batches", len(decoded(t, "records", p.RecordBatches)), 4)
}
