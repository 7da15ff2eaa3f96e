package storage

import (
	"testing"

	bt "millrace/test/brokertest"
)

func TestOldFetchStillGetsZstdFromADecodedTopic(t *testing.T) {
	b := bt.Start(t, nil)
	c := bt.Dial(t, b.Addr)
	b.SkipOnKafka(t, "it answers UNSUPPORTED_COMPRESSION_TYPE")
	topic := b.NewTopic(t, 1, map[string]string{"compression.type": "zstd", bt.KeepCompressed: "false", "retention.ms": "-1"})
	c.MustProduce(topic, 0, bt.LogBatch(bt.None, 0))
	part := c.FetchParts(bt.FetchRequest(9, 0, topic, bt.FetchFrom{BytesMax: 1 << 20}))[0]
	batches, err := bt.DecodeBatches(part.RecordBatches)
	if err != nil || len(batches) == 0 {
		t.Fatalf("code %d, %v", part.ErrorCode, err)
	}
	bt.Want(t, "codec", batches[0].Codec, bt.Zstd)
}
