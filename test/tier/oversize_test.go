package tier

import (
	"bytes"
	"testing"

	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

func TestE34OversizeBatchIsStreamedFromTheStore(t *testing.T) {
	f := start(t, objstoretest.NewBucket, "queued.max.request.bytes=5500000", "socket.request.max.bytes=4000000",
		"millrace.produce.decoded.bytes.max=4000000").with(1, evictAll, "max.message.bytes=3900000")
	batch := bt.NewBatch(bt.Record{Value: bytes.Repeat(valueAt(3), 3000), Timestamp: bt.Now()})
	f.conn.MustProduce(f.topic, 0, batch)
	f.awaitEvicted()

	bt.WantRecords(t, "from the store", f.read(0, 0), batch.Records, 0)
	bt.Want(t, "streamed batches", f.broker.Metric(t, "millrace_kafka_fetch_streamed_batches_total"), 1)
}
