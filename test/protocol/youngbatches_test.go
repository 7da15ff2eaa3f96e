package protocol

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

const unpackedBytes = "millrace_engine_unpacked_bytes_total"

// produceYoung adds batches of log lines to a partition, and returns their size before and after compression.
func produceYoung(c *bt.Conn, topic bt.Topic, partition int32, codec int16, batches, records int) (content, sent int) {
	for base := int64(0); base < int64(batches*records); base += int64(records) {
		var lines []bt.Record
		for len(lines) < records {
			lines = append(lines, bt.LogBatch(bt.None, base+int64(len(lines))).Records...)
		}
		batch := bt.NewBatch(lines[:records]...).Compressed(codec)
		c.MustProduce(topic, partition, batch)
		content += len(batch.EncodeRecords())
		sent += len(batch.Encode())
	}
	return content, sent
}

// drain takes and accepts so many records. It returns the bytes of their batches, and how many of those were compressed.
func (q *workQueue) drain(records int, limit bt.ShareOption) (bytes, compressed int) {
	for records > 0 {
		q.a.Take(limit)
		var acks []kmsg.ShareAcknowledgeRequestTopicPartition
		for _, p := range q.a.Last.Topics[0].Partitions {
			bytes += len(p.Records)
			batches, _ := bt.DecodeBatches(p.Records)
			for _, batch := range batches {
				compressed += min(int(batch.Codec), 1)
			}
			for _, a := range p.AcquiredRecords {
				acks = append(acks, q.a.AckRequest(fmt.Sprintf("%d-%da", a.FirstOffset, a.LastOffset)).Topics[0].Partitions[0])
				acks[len(acks)-1].Partition = p.Partition
			}
		}
		for _, r := range q.a.Records {
			q.see(fmt.Sprint("key ", r.Offset), string(r.Key))
		}
		records -= len(q.a.Records)
		q.see("ok", q.a.Ack("", func(r *kmsg.ShareAcknowledgeRequest) { r.Topics[0].Partitions = acks }))
	}
	return bytes, compressed
}

func startYoung(t *testing.T, settings map[string]string) (*bt.Broker, *bt.Conn) {
	settings["millrace.acks.fsync"] = "false"
	b := bt.Start(t, settings)
	b.SkipOnKafka(t, "it has no such counters")
	return b, bt.Dial(t, b.Addr)
}

func TestYoungBatchesAreDecompressedOnce(t *testing.T) {
	b, c := startYoung(t, map[string]string{})
	readers := map[string]func(t *testing.T, topic bt.Topic, records int){
		"share group": func(t *testing.T, topic bt.Topic, records int) {
			q := workQueueOn(t, b, topic, nil)
			q.drain(records-100, bt.Limit(int32(max(1, records/1000))))
			q.drain(100, bt.Limit(1))
		},
		"lookups by time": func(t *testing.T, topic bt.Topic, records int) {
			for offset := int64(records - 1); offset >= 0; offset -= int64(max(7, records/100)) {
				bt.Want(t, "the offset", c.ListOffset(topic, 0, bt.FixedTime+offset).Offset, offset)
			}
		},
		"export": func(t *testing.T, topic bt.Topic, records int) {
			for _, order := range []string{"newest", "oldest"} {
				var page struct{ Records []struct{ Exported string } }
				b.AdminJSON(t, "topic/records", &page, "topic", topic.Name, "order", order, "export", "true", "limit", "100")
				bt.Want(t, "records are exported", len(page.Records) > 0 && page.Records[0].Exported != "", true)
			}
			b.AdminJSON(t, "records", new(any), "topic", topic.Name, "search", "absent")
		},
	}

	for name, read := range readers {
		for _, load := range []struct {
			codec            int16
			batches, records int
		}{{bt.LZ4, 10, 20}, {bt.Zstd, 2, 500}, {bt.Zstd, 1, 10_000}} {
			t.Run(fmt.Sprint(name, " of ", load.records), func(t *testing.T) {
				topic := b.NewPackedTopic(t)
				content, _ := produceYoung(c, topic, 0, load.codec, load.batches, load.records)
				before := b.Metric(t, unpackedBytes)
				read(t, topic, load.batches*load.records)
				bt.Want(t, "decompressed bytes", int(b.Metric(t, unpackedBytes)-before), content)
			})
		}
	}
}

func TestLargestTimestampDecompressesTwoBatchesAtMost(t *testing.T) {
	b, c := startYoung(t, map[string]string{})
	topic := b.NewPackedTopic(t)
	c.MustProduce(topic, 0, bt.NewBatch(bt.Values(bt.FixedTime+1e6, "deleted, and the latest")...))
	content, _ := produceYoung(c, topic, 0, bt.Zstd, 20, 100)
	c.MustProduce(topic, 0, bt.LogBatch(bt.Zstd, 1900)) // Of equal timestamps, the first counts.
	c.Request(bt.DeleteRecordsRequest(topic, 0, 50), 2)

	const largestTimestamp = -3
	bt.Want(t, "the offset", c.ListOffsetV(7, topic, 0, largestTimestamp).Offset, 2000)
	if got := int(b.Metric(t, unpackedBytes)); got > content/8 {
		t.Errorf("decompressed %d bytes of the %d in 20 batches", got, content)
	}
}

func TestShareGroupFinishesBatchesThatDoNotFitTogether(t *testing.T) {
	const partitions, records = 8, 1000
	for name, configs := range map[string]map[string]string{
		"packed appends": nil,
		"chunks":         {"compression.type": "uncompressed", bt.CompressAfter: "0", "retention.ms": "-1"},
	} {
		t.Run(name, func(t *testing.T) {
			cacheBytes, counter := "2097152", unpackedBytes
			if configs != nil {
				cacheBytes, counter = "1048576", "millrace_engine_chunks_decoded_total"
			}
			b, c := startYoung(t, map[string]string{"millrace.compress.cache.bytes": cacheBytes})
			topic := b.NewTopic(t, partitions, configs)
			q := workQueueOn(t, b, topic, nil)
			q.a.Partitions = nil
			once := 0
			for p := range int32(partitions) {
				content, _ := produceYoung(c, topic, p, bt.Zstd, 1, records)
				q.a.Partitions = append(q.a.Partitions, p)
				once += content
			}
			if configs != nil {
				stored := b.Metric(t, "millrace_engine_append_bytes_total")
				bt.Eventually(t, "compression", func() bool {
					return b.Metric(t, "millrace_engine_compression_read_bytes_total") >= stored
				})
				once = partitions
			}

			before := b.Metric(t, counter)
			q.drain(partitions*records, bt.Limit(20))
			// On a slow machine some partitions stop giving way. Taking turns by the fetch costs 50 times as much.
			if got := int(b.Metric(t, counter) - before); got < once || got > 5*once {
				t.Errorf("%s has grown by %d, and reading everything once takes %d", counter, got, once)
			}
		})
	}
}

func TestSearchTakesLongStepsInBatchesThatDoNotFitTogether(t *testing.T) {
	const partitions, records = 16, 1000
	for _, order := range []string{"newest", "oldest"} {
		b, c := startYoung(t, map[string]string{"millrace.compress.cache.bytes": "4194304"})
		topic := b.NewTopic(t, partitions, nil)
		once := 0
		for p := range int32(partitions) {
			content, _ := produceYoung(c, topic, p, bt.Zstd, 1, records)
			once += content
		}

		var page struct{ Scanned int }
		b.AdminJSON(t, "topic/records", &page, "topic", topic.Name, "order", order, "search", "absent")
		bt.Want(t, "scanned records", page.Scanned, partitions*records)
		// Steps that begin with one record and double take ten reads of each batch.
		if got := int(b.Metric(t, unpackedBytes)); got > 4*once {
			t.Errorf("%s first: decompressed %d bytes, and reading everything once takes %d", order, got, once)
		}
	}
}

func TestBatchOptimizedShareConsumerGetsTheProducersBytes(t *testing.T) {
	b, c := startYoung(t, map[string]string{})
	for _, records := range []int{20, 700, 10_000} {
		topic := b.NewPackedTopic(t)
		_, sent := produceYoung(c, topic, 0, bt.Zstd, 2, records)
		for _, limit := range []int32{1, 10, 500} {
			got, _ := workQueueOn(t, b, topic, nil).drain(2*records, func(r *kmsg.ShareFetchRequest) { r.MaxRecords = limit })
			bt.Want(t, fmt.Sprintf("bytes for batches of %d, asked for by %d", records, limit), got, sent)
		}
	}
}

// In the mode record_limit, Kafka sends a whole batch for each part of it, and the consumer decompresses it as often.
func TestShareConsumerGetsWholeBatchesForPartsOnlyIfBytesCount(t *testing.T) {
	for name, c := range map[string]struct {
		settings map[string]string
		configs  []string
		whole    bool
	}{
		"free bytes":    {settings: map[string]string{}},
		"billed bytes":  {settings: map[string]string{"broker.rack": "a"}, whole: true},
		"a named codec": {settings: map[string]string{}, configs: []string{"compression.type=zstd"}, whole: true},
	} {
		t.Run(name, func(t *testing.T) {
			b, conn := startYoung(t, c.settings)
			for _, records := range []int{700, 4000} {
				topic := b.NewPackedTopic(t, c.configs...)
				content, sent := produceYoung(conn, topic, 0, bt.Zstd, 2, records)
				got, compressed := workQueueOn(t, b, topic, nil).drain(2*records, bt.Limit(int32(records/2)))

				bytesMax := content + content/100 // Each slice has a header.
				if c.whole {
					bytesMax = 2 * sent
				}
				if (compressed > 0) != c.whole || got > bytesMax {
					t.Errorf("halves of batches of %d came in %d bytes and %d compressed batches; the limit is %d bytes",
						records, got, compressed, bytesMax)
				}
			}
		})
	}
}

func TestShareConsumerGetsNoCodecOnceTheTopicIsUncompressed(t *testing.T) {
	b, c := start(t)
	q := workQueueOn(t, b, b.NewPackedTopic(t), nil)
	for i, codec := range []int16{bt.Zstd, bt.None, bt.LZ4, bt.Snappy, bt.None, bt.Gzip} {
		c.MustProduce(q.topic, 0, bt.LogBatch(codec, int64(100*i)))
	}
	_, before := q.drain(100, bt.Limit(100))
	bt.Want(t, "the change", c.AlterTopic(q.topic.Name, bt.Change("compression.type", 0, new("uncompressed"))), bt.ErrNone)
	_, after := q.drain(500, func(*kmsg.ShareFetchRequest) {})
	bt.Want(t, "compressed batches before and after", fmt.Sprint(before, after), "1 0")
}

func TestShareConsumerWithBilledBytesGetsHistoryCompressed(t *testing.T) {
	const records = 3000
	for _, rack := range []string{"", "a"} {
		settings := map[string]string{}
		if rack != "" {
			settings["broker.rack"] = rack
		}
		b, c := startYoung(t, settings)
		topic := b.NewPackedTopic(t, bt.CompressAfter+"=0", "retention.ms=-1")
		_, sent := produceYoung(c, topic, 0, bt.LZ4, 1, records)
		bt.Eventually(t, "compression", func() bool { return b.Metric(t, "millrace_engine_compression_written_bytes_total") > 0 })

		got, compressed := workQueueOn(t, b, topic, nil).drain(records, bt.Limit(500))
		if billed := rack != ""; (compressed > 0) != billed || (got < sent*5/4) != billed {
			t.Errorf("with the rack %q: %d bytes and %d compressed batches, for %d bytes from the producer", rack, got, compressed, sent)
		}
	}
}

func TestE42ShareConsumerGetsALargeRecordInItsCodec(t *testing.T) {
	b, c := start(t)
	b.SkipOnKafka(t, "it stores batches in one form")
	f := func(compression string, limit int32, want int16) {
		t.Helper()
		topic := b.NewTopic(t, 1, map[string]string{"compression.type": "uncompressed"})
		q := workQueueOn(t, b, topic, nil)
		value := make([]byte, 3_000_000)
		rand.Read(value[:300_000])
		c.MustProduce(topic, 0, bt.BatchOf(string(value)).Compressed(bt.Gzip))
		bt.Want(t, "the change", c.AlterTopic(topic.Name, bt.Change("compression.type", 0, &compression)), bt.ErrNone)

		q.a.Take(func(r *kmsg.ShareFetchRequest) { r.MaxBytes = limit })
		batches, err := bt.DecodeBatches(q.a.Last.Topics[0].Partitions[0].Records)
		bt.Require(t, "one batch with the record", err == nil && len(batches) == 1 && bytes.Equal(batches[0].Records[0].Value, value), true)
		bt.Want(t, fmt.Sprint("the codec with ", compression, " and a limit of ", limit), batches[0].Codec, want)
	}
	f("producer", 1<<20, bt.Gzip)
	f("producer", 200_000, bt.Gzip)
	f("uncompressed", 1<<20, bt.None)
}
