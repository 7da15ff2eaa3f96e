package broker_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/snappy"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/broker/brokertest"
)

const keepCompressed = "millrace.keep.compressed"

// packedTopic creates a topic that keeps compression, with further configs as NAME=VALUE.
func packedTopic(t *testing.T, b *brokertest.Broker, more ...string) brokertest.Topic {
	t.Helper()
	b.SkipOnKafka(t, "it has no "+keepCompressed)
	configs := map[string]string{keepCompressed: "true"}
	for _, config := range more {
		name, value, _ := strings.Cut(config, "=")
		configs[name] = value
	}
	return b.NewTopic(t, 1, configs)
}

// logBatch is a hundred log lines, each with its offset in value and timestamp.
func logBatch(codec int16, base int64) *brokertest.Batch {
	var records []brokertest.Record
	for n := base; n < base+100; n++ {
		records = append(records, brokertest.Record{Timestamp: goldenTime + n, Key: fmt.Append(nil, "key ", n),
			Value: fmt.Appendf(nil, `{"level":"info","service":"checkout","message":"the request was served from the cache","line":%d}`, n)})
	}
	return brokertest.NewBatch(records...).Compressed(codec)
}

func fetchedCodecs(c *brokertest.Conn, topic brokertest.Topic) (codecs string) {
	for _, batch := range c.Batches(topic, 0, 0) {
		codecs += fmt.Sprint(batch.Codec)
	}
	return codecs
}

func TestPackedCodecsByCompressionType(t *testing.T) {
	b, c := start(t)
	for name, codecs := range map[string]string{"producer": "01234", "uncompressed": "00000", "gzip": "11111", "snappy": "22222", "lz4": "33333", "zstd": "44444"} {
		topic := packedTopic(t, b, "compression.type="+name, "retention.ms=-1")
		for codec := brokertest.None; codec <= brokertest.Zstd; codec++ {
			base := 100 * int64(codec)
			roundTrip(t, c, topic, name, logBatch(codec, base))
			want(t, "offset by time", c.ListOffset(topic, 0, goldenTime+base+37).Offset, base+37)
			want(t, "records from inside a batch", len(c.Records(topic, 0, base+99)), 1)
		}
		want(t, name, fetchedCodecs(c, topic), codecs)
		c.Request(brokertest.DeleteRecordsRequest(topic, 0, 450), 1)
		want(t, "offset by time after DeleteRecords", c.ListOffset(topic, 0, 0).Offset, 450)
		want(t, "largest timestamp", c.ListOffset(topic, 0, -3).Offset, 499)
	}
}

func TestPackedUnusualStreamsAreRepacked(t *testing.T) {
	b, c := start(t)
	topic := packedTopic(t, b, "retention.ms=-1")
	plain := logBatch(0, 0).EncodeRecords()
	f := func(what string, codec int16, payload []byte, verbatim bool) {
		t.Helper()
		batch, from := logBatch(codec, 0), c.LogEnd(topic, 0)
		batch.Payload = payload
		roundTrip(t, c, topic, what, batch)
		want(t, what+": codec", c.Batches(topic, 0, from)[0].Codec, codec)
		want(t, what+": verbatim", bytes.Equal(c.Fetch(topic, 0, from).RecordBatches[61:], payload), verbatim)
	}
	for _, codec := range []int16{brokertest.Gzip, brokertest.LZ4, brokertest.Zstd} {
		f("one stream", codec, brokertest.Compress(codec, plain), true)
		f("two streams", codec, slices.Concat(brokertest.Compress(codec, plain[:99]), brokertest.Compress(codec, plain[99:])), false)
	}
	f("bytes behind gzip", brokertest.Gzip, append(brokertest.Compress(brokertest.Gzip, plain), 1, 2, 3), false)
	f("raw snappy", brokertest.Snappy, snappy.Encode(nil, plain), false)
	f("framed snappy", brokertest.Snappy, brokertest.SnappyJava(1, 1, plain), true)
	f("snappy framing version 0", brokertest.Snappy, brokertest.SnappyJava(0, 0, plain), false)
	f("lz4 of Kafka 0.9", brokertest.LZ4, slices.Concat(brokertest.Hex(t, "04224d1860401a"),
		[]byte{byte(len(plain)), byte(len(plain) >> 8), 0, 0x80}, plain, make([]byte, 4)), false)
}

func TestPackedBatchesAreValidated(t *testing.T) {
	b, c := start(t)
	topic := packedTopic(t, b, "cleanup.policy=compact", "max.decompressed.message.bytes=1000")
	for codec := brokertest.Gzip; codec <= brokertest.Zstd; codec++ {
		f := func(what string, code int16, spoil func(*brokertest.Batch)) {
			t.Helper()
			batch := logBatch(codec, 0)
			spoil(batch)
			refused(t, c, topic, what, batch.Encode(), code)
		}
		f("no key", errInvalidRecord, func(b *brokertest.Batch) { b.Records[50].Key = nil })
		f("large record", errInvalidRecord, func(b *brokertest.Batch) { b.Records[50].Value = make([]byte, 1000) })
		f("future", errInvalidTimestamp, func(b *brokertest.Batch) { b.Records[50].Timestamp *= 9 })
		f("offset deltas", errInvalidRecord, func(b *brokertest.Batch) { slices.Reverse(b.Records) })
		f("count", errInvalidRecord, func(b *brokertest.Batch) { b.Count, b.LastOffsetDelta = 99, 98 })
		f("cut stream", errInvalidRecord, func(b *brokertest.Batch) { b.Payload = brokertest.Compress(codec, b.EncodeRecords())[:200] })
	}
	lying := logBatch(brokertest.LZ4, 0)
	lying.MaxTimestamp = 1
	c.MustProduce(topic, 0, lying)
	want(t, "max timestamp", c.Batches(topic, 0, 0)[0].MaxTimestamp, goldenTime+99)

	topic = packedTopic(t, b, "compression.type=snappy", "max.message.bytes=5000", "message.timestamp.type=LogAppendTime")
	refused(t, c, topic, "too large in the topic's codec", batchOf(string(make([]byte, 500_000))).Compressed(brokertest.Zstd).Encode(), errMessageTooLarge)
	at := c.Produce(topic, 0, logBatch(brokertest.Snappy, 0).Encode()).LogAppendTime
	want(t, "log append time", c.Batches(topic, 0, 0)[0].MaxTimestamp, at)
	want(t, "offset after it", c.ListOffset(topic, 0, at+1).Offset, -1)
}

func TestPackedZstdReachesOldConsumersUncompressed(t *testing.T) {
	b, c := start(t)
	for _, name := range []string{"producer", "zstd"} {
		topic := packedTopic(t, b, "compression.type="+name, "retention.ms=-1")
		var sent []brokertest.Record
		for i, codec := range []int16{brokertest.LZ4, brokertest.Zstd, brokertest.None, brokertest.Zstd} {
			batch := logBatch(codec, 100*int64(i))
			roundTrip(t, c, topic, name, batch)
			sent = append(sent, batch.Records...)
		}
		for _, limit := range []int32{1, 3000, 1 << 20} {
			var got []brokertest.Record
			for len(got) < len(sent) {
				part := c.FetchParts(brokertest.FetchRequest(9, 0, topic, brokertest.FetchFrom{Offset: int64(len(got)), BytesMax: limit}))[0]
				batches, err := brokertest.DecodeBatches(part.RecordBatches)
				if err != nil || len(batches) == 0 || limit > 1 && len(part.RecordBatches) > int(limit) {
					t.Fatalf("%d bytes at offset %d: code %d, %v", len(part.RecordBatches), len(got), part.ErrorCode, err)
				}
				for _, batch := range batches {
					wantOneOf(t, "codec", batch.Codec, brokertest.None, brokertest.LZ4)
					got = append(got, batch.Records...)
				}
			}
			sameRecords(t, name, got, sent, 0)
		}
	}
}

func TestPackedAndDecodedAppendsShareALog(t *testing.T) {
	b, c := start(t)
	topic := packedTopic(t, b, "compression.type=lz4", "retention.ms=-1")
	for i, keep := range []string{"true", "false", "true"} {
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic.Name,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: keepCompressed, Value: &keep}}}}
		want(t, "config", c.Request(req, 1).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode, errNone)
		c.MustProduce(topic, 0, logBatch(brokertest.None, 100*int64(i)))
	}
	want(t, "codecs", fetchedCodecs(c, topic), "333")
}

func TestPackedCompactionKeepsTheCodec(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, map[string]string{"log.cleaner.backoff.ms": "20"})
	c := brokertest.Dial(t, b.Addr)
	topic := packedTopic(t, b, "cleanup.policy=compact", "max.compaction.lag.ms=50", "segment.ms=50", "min.cleanable.dirty.ratio=0")
	for codec := brokertest.Gzip; codec <= brokertest.Zstd; codec++ {
		c.MustProduce(topic, 0, logBatch(codec, 40*int64(codec-1)))
	}
	brokertest.Eventually(t, "compaction", func() bool {
		c.MustProduce(topic, 0, brokertest.NewBatch(brokertest.Record{Timestamp: goldenTime, Key: []byte("tick"), Value: []byte{}}))
		return c.Records(topic, 0, 0)[120].Offset == 300
	})
	for i, batch := range c.Batches(topic, 0, 0)[:3] {
		want(t, "codec", batch.Codec, int16(i+1))
		want(t, "last offset delta", batch.LastOffsetDelta, 99)
		sameRecords(t, "kept", batch.Records, logBatch(0, 40*int64(i)).Records[:40], 100*int64(i))
	}
}
