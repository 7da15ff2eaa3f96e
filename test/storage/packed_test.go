package storage

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/snappy"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

func fetchedCodecs(c *bt.Conn, topic bt.Topic) (codecs string) {
	for _, batch := range c.Batches(topic, 0, 0) {
		codecs += fmt.Sprint(batch.Codec)
	}
	return codecs
}

func TestPackedCodecsByCompressionType(t *testing.T) {
	b := bt.Start(t, nil)
	c := bt.Dial(t, b.Addr)
	for name, codecs := range map[string]string{"producer": "01234", "uncompressed": "00000",
		"gzip": "11111", "snappy": "22222", "lz4": "33333", "zstd": "44444"} {
		topic := b.NewPackedTopic(t, "compression.type="+name, "retention.ms=-1")
		for codec := bt.None; codec <= bt.Zstd; codec++ {
			base := 100 * int64(codec)
			bt.WantRoundTrip(t, c, topic, name, bt.LogBatch(codec, base))
			bt.Want(t, "offset by time", c.ListOffset(topic, 0, goldenTime+base+37).Offset, base+37)
			bt.Want(t, "records from inside a batch", len(c.Records(topic, 0, base+99)), 1)
		}
		bt.Want(t, name, fetchedCodecs(c, topic), codecs)
		c.Request(bt.DeleteRecordsRequest(topic, 0, 450), 1)
		bt.Want(t, "offset by time after DeleteRecords", c.ListOffset(topic, 0, 0).Offset, 450)
		bt.Want(t, "largest timestamp", c.ListOffset(topic, 0, -3).Offset, 499)
	}
}

func TestPackedUnusualStreamsAreRepacked(t *testing.T) {
	b := bt.Start(t, nil)
	c := bt.Dial(t, b.Addr)
	topic := b.NewPackedTopic(t, "retention.ms=-1")
	plain := bt.LogBatch(0, 0).EncodeRecords()
	f := func(what string, codec int16, payload []byte, verbatim bool) {
		t.Helper()
		batch, from := bt.LogBatch(codec, 0), c.LogEnd(topic, 0)
		batch.Payload = payload
		bt.WantRoundTrip(t, c, topic, what, batch)
		bt.Want(t, what+": codec", c.Batches(topic, 0, from)[0].Codec, codec)
		bt.Want(t, what+": verbatim", bytes.Equal(c.Fetch(topic, 0, from).RecordBatches[61:], payload), verbatim)
	}
	for _, codec := range []int16{bt.Gzip, bt.LZ4, bt.Zstd} {
		f("one stream", codec, bt.Compress(codec, plain), true)
		f("two streams", codec, slices.Concat(bt.Compress(codec, plain[:99]), bt.Compress(codec, plain[99:])), false)
	}
	f("bytes behind gzip", bt.Gzip, append(bt.Compress(bt.Gzip, plain), 1, 2, 3), false)
	f("raw snappy", bt.Snappy, snappy.Encode(nil, plain), true)
	f("framed snappy", bt.Snappy, bt.SnappyJava(1, 1, plain), true)
	f("snappy framing version 0", bt.Snappy, bt.SnappyJava(0, 0, plain), false)
	f("lz4 of Kafka 0.9", bt.LZ4, slices.Concat(bt.Hex(t, "04224d1860401a"),
		[]byte{byte(len(plain)), byte(len(plain) >> 8), 0, 0x80}, plain, make([]byte, 4)), false)
}

func TestPackedBatchesAreValidated(t *testing.T) {
	b := bt.Start(t, nil)
	c := bt.Dial(t, b.Addr)
	topic := b.NewPackedTopic(t, "cleanup.policy=compact", "max.decompressed.message.bytes=1000")
	for codec := bt.Gzip; codec <= bt.Zstd; codec++ {
		f := func(what string, code int16, spoil func(*bt.Batch)) {
			t.Helper()
			batch := bt.LogBatch(codec, 0)
			spoil(batch)
			bt.WantRefused(t, c, topic, what, batch.Encode(), code)
		}
		f("no key", bt.ErrInvalidRecord, func(b *bt.Batch) { b.Records[50].Key = nil })
		f("large record", bt.ErrInvalidRecord, func(b *bt.Batch) { b.Records[50].Value = make([]byte, 1000) })
		f("future", bt.ErrInvalidTimestamp, func(b *bt.Batch) { b.Records[50].Timestamp *= 9 })
		f("offset deltas", bt.ErrInvalidRecord, func(b *bt.Batch) { slices.Reverse(b.Records) })
		f("count", bt.ErrInvalidRecord, func(b *bt.Batch) { b.Count, b.LastOffsetDelta = 99, 98 })
		f("cut stream", bt.ErrInvalidRecord, func(b *bt.Batch) { b.Payload = bt.Compress(codec, b.EncodeRecords())[:200] })
	}
	lying := bt.LogBatch(bt.LZ4, 0)
	lying.MaxTimestamp = 1
	c.MustProduce(topic, 0, lying)
	bt.Want(t, "max timestamp", c.Batches(topic, 0, 0)[0].MaxTimestamp, goldenTime+99)

	topic = b.NewPackedTopic(t, "compression.type=snappy", "max.message.bytes=5000", "message.timestamp.type=LogAppendTime")
	bt.WantRefused(t, c, topic, "too large in the topic's codec",
		bt.BatchOf(string(make([]byte, 500_000))).Compressed(bt.Zstd).Encode(), bt.ErrMessageTooLarge)
	at := c.Produce(topic, 0, bt.LogBatch(bt.Snappy, 0).Encode()).LogAppendTime
	bt.Want(t, "log append time", c.Batches(topic, 0, 0)[0].MaxTimestamp, at)
	bt.Want(t, "offset after it", c.ListOffset(topic, 0, at+1).Offset, -1)
}

func TestPackedZstdReachesOldConsumersUncompressed(t *testing.T) {
	b := bt.Start(t, nil)
	c := bt.Dial(t, b.Addr)
	for _, name := range []string{"producer", "zstd"} {
		topic := b.NewPackedTopic(t, "compression.type="+name, "retention.ms=-1")
		var sent []bt.Record
		for i, codec := range []int16{bt.LZ4, bt.Zstd, bt.None, bt.Zstd} {
			batch := bt.LogBatch(codec, 100*int64(i))
			bt.WantRoundTrip(t, c, topic, name, batch)
			sent = append(sent, batch.Records...)
		}
		for _, limit := range []int32{1, 3000, 1 << 20} {
			var got []bt.Record
			for len(got) < len(sent) {
				part := c.FetchParts(bt.FetchRequest(9, 0, topic, bt.FetchFrom{Offset: int64(len(got)), BytesMax: limit}))[0]
				batches, err := bt.DecodeBatches(part.RecordBatches)
				if err != nil || len(batches) == 0 || len(batches) > 1 && len(part.RecordBatches) > int(limit) {
					t.Fatalf("%d bytes at offset %d: code %d, %v", len(part.RecordBatches), len(got), part.ErrorCode, err)
				}
				for _, batch := range batches {
					bt.WantOneOf(t, "codec", batch.Codec, bt.None, bt.LZ4)
					got = append(got, batch.Records...)
				}
			}
			bt.WantRecords(t, name, got, sent, 0)
		}
	}
}

func TestPackedAndDecodedAppendsShareALog(t *testing.T) {
	b := bt.Start(t, nil)
	c := bt.Dial(t, b.Addr)
	topic := b.NewPackedTopic(t, "retention.ms=-1")
	f := func(compression, codecs string) {
		t.Helper()
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic.Name,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "compression.type", Value: &compression}}}}
		bt.Want(t, "config", c.Request(req, 1).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode, bt.ErrNone)
		c.MustProduce(topic, 0, bt.LogBatch(bt.None, c.LogEnd(topic, 0)))
		bt.Want(t, "codecs with "+compression, fetchedCodecs(c, topic), codecs)
	}
	f("lz4", "3")
	f("uncompressed", "00")
	f("lz4", "333")
}

func TestAutoOfAnUpgradeSendsNoCodecThatSavesLittle(t *testing.T) {
	t.Parallel()
	b := bt.Start(t, map[string]string{bt.KeepCompressed: "false"})
	b.SkipOnKafka(t, "it has no "+bt.KeepCompressed)
	c := bt.Dial(t, b.Addr)
	topic := b.NewTopic(t, 1, map[string]string{bt.KeepCompressed: "auto"})
	noise := make([]byte, 2000)
	rand.Read(noise)
	send := func(repeated int) {
		c.MustProduce(topic, 0, bt.BatchOf(string(noise)+strings.Repeat("x", repeated)).Compressed(bt.LZ4))
	}

	send(130)
	send(500)
	commandPrints(t, "config set topic "+topic.Name+" compression.type=producer --timeout 60s --broker "+b.Addr)
	send(130)
	bt.Want(t, "codecs", fetchedCodecs(c, topic), "033")
	bt.Want(t, "the log names the default", strings.Contains(b.Log(), "topics are uncompressed by default"), true)
}

func TestPackedCompactionKeepsTheCodec(t *testing.T) {
	t.Parallel()
	b := bt.Start(t, map[string]string{"log.cleaner.backoff.ms": "20"})
	c := bt.Dial(t, b.Addr)
	topic := b.NewPackedTopic(t, "cleanup.policy=compact", "max.compaction.lag.ms=50", "segment.ms=50", "min.cleanable.dirty.ratio=0")
	for codec := bt.Gzip; codec <= bt.Zstd; codec++ {
		c.MustProduce(topic, 0, bt.LogBatch(codec, 40*int64(codec-1)))
	}
	bt.Eventually(t, "compaction", func() bool {
		c.MustProduce(topic, 0, bt.NewBatch(bt.Record{Timestamp: goldenTime, Key: []byte("tick"), Value: []byte{}}))
		return c.Records(topic, 0, 0)[120].Offset == 300
	})
	for i, batch := range c.Batches(topic, 0, 0)[:3] {
		bt.Want(t, "codec", batch.Codec, int16(i+1))
		bt.Want(t, "last offset delta", batch.LastOffsetDelta, 99)
		bt.WantRecords(t, "kept", batch.Records, bt.LogBatch(0, 40*int64(i)).Records[:40], 100*int64(i))
	}
}
