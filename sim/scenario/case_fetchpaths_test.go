//go:build sim

package scenario

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	"millrace/engine/model"
	"millrace/sim/probe"
	bt "millrace/test/brokertest"
)

// A consumer gets the same records from the loop and from a worker, from the cache and from the disk.

// The response to a consumer that is far behind is announced before it is read, and must be completed whatever happens to the log.
func TestStreamedResponseHasItsRecordsOrIsPadded(t *testing.T) {
	const partitions, batches, batchRecords = 2, 100, 40
	exactly(t, 1, func(e *exact) {
		t := &e.node.Thresholds
		t.LoopReplyMax, t.StreamSpanMin, t.NearEndBytes = 600_000, 100_000, 100_000
		e.begin()
		topic := e.newTopic(partitions)
		for offset := 0; offset < batches*batchRecords; offset += batchRecords {
			var values []string
			for i := range batchRecords {
				values = append(values, fmt.Sprintf("%-500d", offset+i))
			}
			produce(e.conn, toAll(topic, partitions, -1, bt.BatchOf(values...)))
		}
		load := func() {
			for p := range int32(partitions) {
				e.conn.Batches(topic, p, 0)
			}
		}
		load() // The connection also earns the credit for large responses.
		from := []bt.FetchFrom{{BytesMax: 1 << 20}, {Partition: 1, Offset: 5, BytesMax: 1 << 20}}
		stream := func(meanwhile func()) (records []int, padding float64) {
			req := bt.FetchRequest(12, 0, topic, from...)
			req.MaxBytes = 1_800_000
			bytes := 0
			grown := e.increases(e.node, func() {
				receive := send[*kmsg.FetchResponse](e.conn, req)
				time.Sleep(10 * time.Millisecond) // The socket fills.
				meanwhile()
				for i, part := range receive().Topics[0].Partitions {
					records, bytes = append(records, e.numberedIn(part, from[i].Offset)), bytes+len(part.RecordBatches)
					unsent := strings.Count(string(part.RecordBatches), strings.Repeat(" ", 490)) - records[i]
					e.between("the values in the truncated batch and the padding", float64(unsent), 0, 2*batchRecords)
					e.between("the bytes of a partition", float64(len(part.RecordBatches)), 600_000, 1<<20)
				}
				e.between("the bytes of the response", float64(bytes), 1_650_000, float64(req.MaxBytes))
			}, "millrace_kafka_fetch_padding_bytes_total", "millrace_kafka_fetches_blocking_total", "millrace_kafka_fetched_records_total",
				"millrace_kafka_fetched_bytes_total")
			e.sees("the responses that a worker has encoded, and the counted bytes", fmt.Sprint(0, bytes), grown[1], int(grown[3]))
			e.between("the counted records", grown[2], float64(records[0]+records[1]-batchRecords), float64(records[0]+records[1]+3*batchRecords))
			return records, grown[0]
		}
		records, padding := stream(func() {})
		e.between("the records", float64(records[0]+records[1]), 3200, 3600)
		e.between("the padding", padding, 0, 8192)
		_, padding = stream(e.evict)
		e.between("the padding for evicted records", padding, 500_000, 1_800_000)
		load()
		_, padding = stream(func() { e.dial(e.node).Request(bt.DeleteRecordsRequest(topic, 1, 3000), 2) })
		e.between("the padding for deleted records", padding, 500_000, 800_000)
	})
}

// An event loop encodes what is cheap, and a worker all that would hold up the loop's other clients.
func TestWorkerTakesOnlyTheFetchesThatAreSlow(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.node.Thresholds.LoopReplyMax = 100_000
		e.begin()
		large, small, packed := e.newTopic(1), e.newTopic(1), e.newTopic(1)
		e.fill(large, 0, 20, 10_000)
		e.fill(small, 0, 200, 1000)
		e.fill(packed, 0, 2, 1000)
		e.sees("a codec for records that have none", "0", e.conn.AlterTopic(packed.Name, bt.Change("compression.type", 0, new("gzip"))))
		want := func(what string, workers int, version int16, topic bt.Topic, offset int64, limit int32) {
			e.counted(what, e.node, counts{"kafka_fetches_blocking_total": workers}, func() {
				e.numberedIn(e.conn.FetchParts(bt.FetchRequest(version, 0, topic, bt.FetchFrom{Offset: offset, BytesMax: limit}))[0], offset)
			})
		}
		want("a segment that is not mapped", 1, 9, large, 15, 0)
		e.mapSegments(small, 0)
		e.mapSegments(packed, 0)
		want("few records", 0, 9, large, 15, 0)
		want("few records far from those that were read", 0, 9, small, 150, 0)
		want("a low limit", 0, 9, large, 0, 50_000)
		want("many records", 1, 12, large, 0, 0)
		want("many that are spliced from the cache", 0, 12, large, 0, 0)
		want("many small ones", 1, 12, small, 0, 0)
		want("many that are copied from the cache", 1, 12, small, 0, 0)
		want("records to compress", 1, 12, packed, 0, 0)
		want("those from the cache", 0, 12, packed, 0, 0)
		e.evict()
		want("cold records", 1, 9, large, 15, 0)
		want("the same again", 0, 9, large, 15, 0)
		e.node.Stop(e.T)
		e.begin()
		want("a segment that is not open", 1, 9, large, 15, 0)
		e.sees("the reads that were not resident", "1", e.sumOf(e.node, "engine_reads_not_resident_total", ""))
	})
}

func TestCacheHoldsWhatConsumersNearTheEndWillRead(t *testing.T) {
	const size = 10_000
	exactly(t, 1, func(e *exact) {
		e.node.Thresholds.NearEndBytes = 5 * size
		e.begin()
		topic := e.newTopic(1)
		e.kill(e.node) // That raises the leader epoch, which cached batches carry.
		e.begin()
		hits := func(version int16, offset int64, records int32) int {
			from := bt.FetchFrom{Offset: offset, BytesMax: records * (size + 500)}
			return int(e.increases(e.node, func() {
				e.sees("the records", fmt.Sprint(records), e.numberedIn(e.conn.FetchParts(bt.FetchRequest(version, 0, topic, from))[0], offset))
			}, "millrace_cache_hit_bytes_total")[0]) / size
		}
		e.fill(topic, 0, 20, size)
		e.sees("the cached bytes without a consumer", "0", e.sumOf(e.node, "cache_bytes", ""))
		e.sees("the hits of two consumers that are far behind", "0 0", hits(12, 0, 3), hits(12, 0, 3))
		e.sees("those of two near the end, and of an old version", "0 4 0", hits(12, 16, 4), hits(10, 16, 4), hits(9, 16, 4))
		e.counted("a batch and its retry", e.node, counts{"engine_duplicate_appends_total": 1}, func() {
			for range 2 {
				e.conn.MustProduce(topic, 0, numbered(20, size).Idempotent(7, 0, 0))
			}
		})
		e.fill(topic, 0, 1, size)
		e.sees("the hits of new records", "2", hits(12, 20, 2))
		e.conn.MustProduce(topic, 0, numbered(20, size).Idempotent(7, 0, 0))
		e.sees("those after a late retry", "6", hits(12, 16, 6))
	})
}

func TestFetchHasTheCodecOfItsTopic(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(1)
		codecs := func(version int16, topic bt.Topic, offset int64) string {
			part := e.conn.FetchParts(bt.FetchRequest(version, 0, topic, bt.FetchFrom{Offset: offset}))[0]
			batches, err := bt.DecodeBatches(part.RecordBatches)
			e.Check(err)
			all := fmt.Sprint(part.ErrorCode, ":")
			for _, b := range batches {
				all += fmt.Sprint(b.Codec)
			}
			return all
		}
		const gzip, zstd = 1, 4
		value := strings.Repeat("v", 1000)
		e.conn.MustProduce(topic, 0, bt.BatchOf(value).Compressed(gzip))
		e.conn.MustProduce(topic, 0, bt.BatchOf(value).Compressed(zstd))
		e.sees("code:codecs for v10, and for v9 before and at zstd", "0:14 0:10 0:0",
			codecs(10, topic, 0), codecs(9, topic, 0), codecs(9, topic, 1))

		topic = e.newTopic(1)
		for i, name := range []string{"uncompressed", "gzip", "snappy", "lz4", "zstd"} {
			e.sees("the change", "0", e.conn.AlterTopic(topic.Name, bt.Change("compression.type", 0, &name)))
			e.conn.MustProduce(topic, 0, bt.BatchOf(value))
			want := fmt.Sprint("0:", i, "1234"[:i]) // The first batch is stored without a codec, and the others keep theirs.
			e.sees("code:codecs with "+name+", twice", want+" "+want, codecs(12, topic, 0), codecs(12, topic, 0))
		}
	})
}

func TestConnectionHasOneFetchAtAWorker(t *testing.T) {
	const fetches, size = 3, 10_000
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(fetches)
		for offset := range int64(20) {
			produce(e.conn, toAll(topic, fetches, -1, numbered(offset, size)))
		}
		e.evict()
		release := e.hold(disktest.KindRead, ".msg")
		var receives []func() *kmsg.FetchResponse
		for p := range int32(fetches) {
			receives = append(receives, send[*kmsg.FetchResponse](e.conn, bt.FetchRequest(12, 0, topic, bt.FetchFrom{Partition: p, BytesMax: 10 * size})))
		}
		time.Sleep(atOnce) // The first waits for the disk.
		e.sees("the fetches that went to a worker", "1", e.sumOf(e.node, "kafka_fetches_blocking_total", ""))
		e.wantCharged(e.node, "a response that is being read", 10*size, 11*size)
		release()
		e.takes("the responses", 0, 30*time.Millisecond, func() {
			for _, receive := range receives {
				e.sees("the records", "9", e.numberedIn(receive().Topics[0].Partitions[0], 0))
			}
		})
	})
}

func TestResponseTakesHalfOfTheBudgetAtMost(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin(smallBudget...)
		topic := e.newTopic(1)
		e.fill(topic, 0, 300, 10_000)
		e.conn.Batches(topic, 0, 0) // The connection earns the credit for large responses.
		for _, prepare := range []func(){func() {}, e.evict} {
			prepare()
			e.between("the bytes of a response", float64(len(e.conn.Fetch(topic, 0, 0).RecordBatches)), 200_000, 1<<20)
		}
	})
}

func TestColdConsumerFindsItsNextRecordsLoaded(t *testing.T) {
	const fetches, records = 60, 10
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(1)
		e.fill(topic, 0, fetches*records, 10_000)
		e.evict()
		e.between("the fetches that wait for the disk", e.increases(e.node, func() {
			for offset := int64(0); offset < fetches*records; time.Sleep(10 * time.Millisecond) { // The consumer works.
				offset += int64(e.numberedIn(e.conn.FetchParts(bt.FetchRequest(12, 0, topic, bt.FetchFrom{Offset: offset, BytesMax: 101_000}))[0], offset))
			}
		}, "millrace_kafka_fetches_blocking_total")[0], 1, fetches/2)
	})
}

// A reader that continues where it has ended need not walk the headers from an entry of the sparse index.
func TestReadersAtTheEndTouchOnlyNewAppends(t *testing.T) {
	const rounds = 200
	exactly(t, 3, func(e *exact) {
		e.begin("millrace.cache.bytes=0")
		topic, offset := e.newTopic(1), int64(0)
		touches := func(consumes bool) float64 {
			before := e.node.Disk().Count(disktest.KindTouch)
			for range rounds {
				e.conn.MustProduce(topic, 0, numbered(offset, 10))
				if consumes {
					e.numberedIn(e.conn.Fetch(topic, 0, offset), offset)
				}
				offset++
			}
			return float64(e.node.Disk().Count(disktest.KindTouch)-before) / rounds
		}
		e.between("the touches of the mapping for the followers", touches(false), 0, 0.1)
		e.between("those with a consumer", touches(true), 1, 4)
	})
}

func TestFetchFromTheObjectStoreEndsAsSoonAsItIsLoaded(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.addBucket()
		e.begin()
		topic := e.newTopic(1, "remote.storage.enable=true", "local.retention.ms=1000", "segment.ms=1000")
		e.fill(topic, 0, 5, 10)
		for _, n := range e.Nodes {
			e.Await("the records are evicted", func() bool {
				time.Sleep(time.Second) // Uploads and retention go on.
				return len(segmentsOfTopic(n, topic.ID)) == 1 && e.sumOf(n, "partition_size_bytes", topic.Name) < 200
			})
		}
		e.fill(topic, 0, 1, 10)
		req := bt.FetchRequest(12, 5000, topic, bt.FetchFrom{})
		req.MinBytes = 1 << 20
		e.takes("a Fetch of evicted records", 0, 100*time.Millisecond, func() { e.sees("its records", "5", e.numberedIn(e.conn.FetchParts(req)[0], 0)) })
		e.sees("the records from a follower", "5", e.numberedIn(e.dial(e.Nodes[1]).FetchParts(req)[0], 0))
	})
}

// A batch that was cut to one consumer's limit would reach the next in pieces.
func TestCacheKeepsOnlyWholeBatches(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic, batch := e.newTopic(1), bt.BatchOf(slices.Repeat([]string{strings.Repeat("v", 1000)}, 10)...)
		size := len(batch.Encode())
		for range 3 {
			e.conn.MustProduce(topic, 0, batch)
		}
		records := func(limit int) (each []int) {
			batches, err := bt.DecodeBatches(e.conn.FetchParts(bt.FetchRequest(12, 0, topic, bt.FetchFrom{BytesMax: int32(limit)}))[0].RecordBatches)
			e.Check(err)
			for _, b := range batches {
				each = append(each, len(b.Records))
			}
			return each
		}
		e.between("the batches within a limit", float64(len(records(5*size/2))), 2, 3)
		e.counted("the next consumer", e.node, counts{"cache_hit_bytes_total": 2 * size, "cache_miss_bytes_total": size}, func() {
			e.sees("its batches", "[10 10 10]", records(0))
		})
	})
}

// A hole of large batches is measured. That of small ones is estimated, unless some may need the compressor.
func TestBatchesThatStayCompressedAreStreamed(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		t := &e.node.Thresholds
		t.LoopReplyMax, t.NearEndBytes, t.StreamSpanMin, t.StreamHeadBytes, t.StreamPieceBytes = 100_000, 0, 10_000, 4000, 50_000
		e.begin("millrace.cache.bytes=0")
		f := func(version int16, valueBytes int) {
			topic := e.newTopic(1)
			for range 1_000_000 / valueBytes {
				value := make([]byte, valueBytes)
				rand.Read(value)
				e.conn.MustProduce(topic, 0, bt.NewBatch(bt.Record{Value: value, Timestamp: bt.Now()}).Compressed(1))
			}
			e.mapSegments(topic, 0)
			before := probe.Paths()["encode: while it is sent"]
			raw := e.conn.FetchParts(bt.FetchRequest(version, 0, topic, bt.FetchFrom{BytesMax: 300_000}))[0].RecordBatches
			batches, err := bt.DecodeBatches(raw)
			e.Check(err)
			whole := 0
			for _, b := range batches {
				whole += 12 + int(*b.Length)
			}
			e.sees("streamed, and a truncated batch", "true false", probe.Paths()["encode: while it is sent"] > before, whole < len(raw))
			e.between("the bytes of whole batches", float64(whole), 250_000, 300_000)
		}
		f(12, 40_000)
		f(12, 7000)
		f(9, 7000)
	})
}

// A worker has the whole of a wide request, and a short span is not worth a hole.
func TestOnlyLongSpansOfANarrowFetchAreStreamed(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		t := &e.node.Thresholds
		t.WideRequest, t.LoopReplyMax, t.NearEndBytes = 2, 20_000, 0
		t.StreamSpanMin, t.StreamHeadBytes, t.StreamPieceBytes = 50_000, 4000, 16_000
		e.begin("millrace.cache.bytes=0")
		topic := e.newTopic(3)
		e.fill(topic, 0, 300, 1000)
		e.mapSegments(topic, 0)
		streamed := func(partitions, limit int32) bool {
			from, before := fromAll(partitions, 0), probe.Paths()["encode: while it is sent"]
			from[0].BytesMax = limit
			e.numberedIn(e.conn.FetchParts(bt.FetchRequest(12, 0, topic, from...))[0], 0)
			return probe.Paths()["encode: while it is sent"] > before
		}
		e.sees("a long span, a short one, and a long one of a wide Fetch", "true false false",
			streamed(1, 100_000), streamed(1, 30_000), streamed(3, 100_000))
	})
}

func TestStreamedResponseEndsInPaddingAtDamage(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		t := &e.node.Thresholds
		t.LoopReplyMax, t.NearEndBytes, t.StreamSpanMin, t.StreamHeadBytes, t.StreamPieceBytes = 50_000, 0, 20_000, 4000, 16_000
		e.troubled = true
		e.begin("millrace.cache.bytes=0")
		topic := e.newTopic(1)
		e.fill(topic, 0, 400, 1000)
		e.mapSegments(topic, 0)
		a := appendsOf(e.node, model.ShardID{Topic: topic.ID})[50]
		e.flipBitAt(e.node, a.path, a.From+inRecords)
		var raw []byte
		padding := e.increases(e.node, func() {
			part := e.conn.FetchParts(bt.FetchRequest(12, 0, topic, bt.FetchFrom{BytesMax: 200_000}))[0]
			e.sees("the records", "50", e.numberedIn(part, 0))
			raw = part.RecordBatches
		}, "millrace_kafka_fetch_padding_bytes_total")[0]
		e.between("the padding", padding, 100_000, 150_000)
		e.between("its pieces", float64(probe.Paths()["encode: a hole is padded"]), 4, 12)
		e.between("its bytes that are not zero", padding-float64(bytes.Count(raw[len(raw)-int(padding):], []byte{0})), 1, 61) // That is one header.
	})
}
