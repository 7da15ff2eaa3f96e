package limits

import (
	"testing"

	bt "millrace/test/brokertest"
)

func TestE34OversizeKeptBatchIsStreamedBeforeADecodedOne(t *testing.T) {
	b := startCramped(t)
	c, topic := bt.Dial(t, b.Addr), b.NewTopic(t, 1, nil)
	sent := oversizeRecords()[1:2]
	c.MustProduce(topic, 0, bt.NewBatch(sent...).Compressed(bt.Zstd))
	c.MustProduce(topic, 0, bt.BatchOf("after"))

	// Once both are resident, a loop plans with both, and only then lowers the limit to the credit of a new connection.
	c.Records(topic, 0, 0)
	c.Records(topic, 0, 1)
	for range 3 {
		got, _, err := bt.Delivered(bt.Dial(t, b.Addr).Fetch(topic, 0, 0), 0)
		bt.Require(t, "decoding", err, nil)
		bt.WantRecords(t, "the large record", got[:1], sent, 0)
	}
}
