package limits

import (
	"slices"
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

// newExpandingTopic returns a topic that sends no codec, and has kept batches of so many bytes of zeros.
func newExpandingTopic(t *testing.T, b *bt.Broker, batches, batchBytes int) bt.Topic {
	const valueBytes = 10_000
	c, topic := bt.Dial(t, b.Addr), b.NewTopic(t, 1, nil)
	records := slices.Repeat([]bt.Record{{Timestamp: bt.Now(), Value: make([]byte, valueBytes)}}, batchBytes/valueBytes)
	batch := bt.NewBatch(records...).Compressed(bt.Zstd).Encode()
	for range batches {
		bt.RequireCode(t, "produce", c.Produce(topic, 0, batch).ErrorCode, bt.ErrNone)
	}
	bt.RequireCode(t, "config", c.AlterTopic(topic.Name, bt.Change("compression.type", 0, new("uncompressed"))), bt.ErrNone)
	return topic
}

func TestE39FetchUnpacksLittleMoreThanItSends(t *testing.T) {
	b := bt.Start(t, nil)
	topic := newExpandingTopic(t, b, 200, 1_000_000)

	part := bt.Dial(t, b.Addr).FetchParts(bt.FetchRequest(12, 0, topic, bt.FetchFrom{BytesMax: 1 << 20}))[0]
	got, _, err := bt.Delivered(part, 0)
	bt.Require(t, "records", err == nil && len(got) > 0, true)
	if unpacked := b.Metric(t, "millrace_kafka_fetch_recoded_bytes_total"); unpacked > 10e6 {
		t.Errorf("%.0f MB were unpacked for a response of %d bytes", unpacked/1e6, len(part.RecordBatches))
	}
}
