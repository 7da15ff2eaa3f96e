package tier

import (
	"slices"
	"testing"

	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

// One transaction stays open over several chunks, and so is in the lists of them all.
func TestE37RemoteHistoryIsCompressedInFullResponses(t *testing.T) {
	f := start(t, objstoretest.NewBucket, "broker.rack=a").with(1, evictAll, "compression.type=uncompressed")
	x := f.conn.NewTransactor(f.topic)
	const batches, count = 60, 100
	for i := range int64(batches) {
		if i%10 == 0 {
			bt.RequireCode(t, "produce", x.Produce(12, "aborted"), bt.ErrNone)
		}
		var records []bt.Record
		for n := range int64(count) {
			records = append(records, bt.Record{Timestamp: bt.Now(), Value: valueAt(i*count + n)})
		}
		f.conn.MustProduce(f.topic, 0, bt.NewBatch(records...).Compressed(bt.Zstd))
	}
	bt.RequireCode(t, "abort", x.End(5, false), bt.ErrNone)
	x.AwaitState("CompleteAbort")
	f.awaitUploaded()
	f.await("most records are evicted", func() bool { return f.offset(earliestLocal) > batches*count*3/4 })
	f.mustAlter("compression.type=producer")

	const limit = 1 << 20
	f.await("a full response", func() bool {
		p := f.conn.FetchParts(bt.CommittedFetch(f.topic, bt.FetchFrom{BytesMax: limit}))[0]
		if len(p.RecordBatches) == 0 {
			return false
		}
		records, _, err := bt.Delivered(p, 0)
		bt.Require(t, "error", err, nil)
		bt.Require(t, "aborted transactions", len(p.AbortedTransactions), 1)
		for i, r := range records {
			bt.Require(t, "the record is the next one", slices.Equal(r.Value, valueAt(int64(i))), true)
		}
		return len(p.RecordBatches) > limit*9/10 && len(records) > 2*limit/1000
	})
}
