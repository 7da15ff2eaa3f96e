package broker_test

import (
	"testing"

	"millrace/cmd/broker/brokertest"
)

func TestOldFetchStillGetsZstdFromADecodedTopic(t *testing.T) {
	b, c := start(t)
	b.SkipOnKafka(t, "it answers UNSUPPORTED_COMPRESSION_TYPE")
	topic := b.NewTopic(t, 1, map[string]string{"compression.type": "zstd", keepCompressed: "false", "retention.ms": "-1"})
	c.MustProduce(topic, 0, logBatch(brokertest.None, 0))
	part := c.FetchParts(brokertest.FetchRequest(9, 0, topic, brokertest.FetchFrom{BytesMax: 1 << 20}))[0]
	batches, err := brokertest.DecodeBatches(part.RecordBatches)
	if err != nil || len(batches) == 0 {
		t.Fatalf("code %d, %v", part.ErrorCode, err)
	}
	want(t, "codec", batches[0].Codec, brokertest.Zstd)
}
