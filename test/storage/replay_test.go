package storage

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

const recodedBytes = "millrace_kafka_fetch_recoded_bytes_total"

// history is a topic whose partitions all have the same records.
type history struct {
	*testing.T
	broker     *bt.Broker
	conn       *bt.Conn
	topic      bt.Topic
	partitions int32
	records    []bt.Record
	codecs     []int16 // of each record's batch
	sentBytes  int     // to one partition
	plainBytes int
}

func newHistory(t *testing.T, b *bt.Broker, partitions int32, compression string) *history {
	b.SkipOnKafka(t, "it stores batches in one form")
	configs := map[string]string{"compression.type": compression, "retention.ms": "-1", "max.message.bytes": "2000000"}
	return &history{T: t, broker: b, conn: bt.Dial(t, b.Addr), topic: b.NewTopic(t, partitions, configs), partitions: partitions}
}

// produce sends batches of count records of 300 bytes, which shrink to about a quarter. The codecs take turns.
func (h *history) produce(batches, count int, codecs ...int16) {
	for i := range batches {
		codec := codecs[i%len(codecs)]
		from := len(h.records)
		for range count {
			value := fmt.Appendf(nil, "%-260s trace=%016x%016x", `{"level":"info","service":"checkout"}`, rand.Uint64(), rand.Uint64())
			h.records = append(h.records, bt.Record{Timestamp: goldenTime + int64(len(h.records)), Key: []byte("key"), Value: value})
			h.codecs = append(h.codecs, codec)
		}

		batch := bt.NewBatch(slices.Clone(h.records[from:])...).Compressed(codec)
		encoded := batch.Encode()
		h.sentBytes += len(encoded)
		h.plainBytes += len(batch.EncodeRecords())
		for p := range h.partitions {
			bt.RequireCode(h.T, "produce", h.conn.Produce(h.topic, p, encoded).ErrorCode, bt.ErrNone)
		}
	}
}

func (h *history) set(name, value string) {
	bt.RequireCode(h.T, name, h.conn.AlterTopic(h.topic.Name, bt.Change(name, 0, &value)), bt.ErrNone)
}

// rest waits until the broker's only topic is compressed at rest.
func (h *history) rest() {
	before := segmentBytes(h.broker)
	h.set(bt.CompressAfter, "0")
	bt.Eventually(h, "compression at rest", func() bool { return segmentBytes(h.broker) < before/4 })
}

// replayed is what a consumer has got.
type replayed struct {
	bytes, fetches int
	codecs         []int16 // of each record's batch in partition 0
	recoded        int     // the uncompressed bytes that the broker has worked on meanwhile
}

// replay reads all partitions from their start and compares the records. Each Fetch names another partition first.
func (h *history) replay(version int16, limit int32, change func(*kmsg.FetchRequest)) (got replayed) {
	h.Helper()
	before := h.broker.Metric(h, recodedBytes)
	records := make([][]bt.Record, h.partitions)
	for slices.ContainsFunc(records, func(r []bt.Record) bool { return len(r) < len(h.records) }) {
		var from []bt.FetchFrom
		for i := range h.partitions {
			p := (i + int32(got.fetches)) % h.partitions
			from = append(from, bt.FetchFrom{Partition: p, Offset: int64(len(records[p])), BytesMax: limit})
		}
		request := bt.FetchRequest(version, 0, h.topic, from...)
		if change != nil {
			change(request)
		}

		bytes := got.bytes
		for _, part := range h.conn.FetchParts(request) {
			batches, err := bt.DecodeBatches(part.RecordBatches)
			if err != nil || part.ErrorCode != bt.ErrNone {
				h.Fatalf("partition %d: %s, %v", part.Partition, bt.CodeName(part.ErrorCode), err)
			}
			got.bytes += len(part.RecordBatches)
			for _, batch := range batches {
				for _, r := range batch.Records {
					if r.Offset < int64(len(records[part.Partition])) {
						continue
					}
					records[part.Partition] = append(records[part.Partition], r)
					if part.Partition == 0 {
						got.codecs = append(got.codecs, batch.Codec)
					}
				}
			}
		}
		got.fetches++
		bt.Require(h.T, "the response has records", got.bytes > bytes, true)
	}

	for _, r := range records {
		bt.WantRecords(h.T, "replay", r, h.records, 0)
	}
	got.recoded = int(h.broker.Metric(h, recodedBytes) - before)
	return got
}

func (h *history) wantAsProduced(what string, got replayed) {
	h.Helper()
	if sent := h.sentBytes * int(h.partitions); !slices.Equal(got.codecs, h.codecs) || got.bytes > sent*11/10 {
		h.Errorf("%s: %d bytes for %d that were sent, with the codecs %.20v", what, got.bytes, sent, fmt.Sprint(slices.Compact(got.codecs)))
	}
}

func (h *history) wantCodec(what string, got replayed, codec int16) {
	h.Helper()
	bt.Want(h.T, what+": codecs", fmt.Sprint(slices.Compact(got.codecs)), fmt.Sprint([]int16{codec}))
}

func (h *history) wantWorkOf(what string, got replayed, times float64) {
	h.Helper()
	if all := h.plainBytes * int(h.partitions); float64(got.recoded) > times*float64(all) {
		h.Errorf("%s: %d bytes were recoded for a log of %d", what, got.recoded, all)
	}
}

func inRack(rack string) func(*kmsg.FetchRequest) {
	return func(r *kmsg.FetchRequest) { r.Rack = rack }
}

func TestE37HistoryGetsItsProducersCodecInOtherRacks(t *testing.T) {
	t.Parallel()
	h := newHistory(t, bt.Start(t, map[string]string{"broker.rack": "a"}), 1, "uncompressed")
	h.produce(500, 20, bt.None, bt.Gzip, bt.Snappy, bt.LZ4, bt.Zstd)
	h.produce(4, 1500, bt.LZ4, bt.Zstd)
	h.set("compression.type", "producer")

	for _, form := range []string{"decoded", "at rest"} {
		// The first replay would leave its batches in the tail cache, if that took them.
		h.wantCodec(form+", same rack", h.replay(12, 100_000, inRack("a")), bt.None)
		got := h.replay(12, 200_000, inRack("b"))
		h.wantAsProduced(form+", other rack", got)
		h.wantWorkOf(form, got, 1.2)
		if got.fetches > got.bytes/150_000+1 {
			t.Errorf("%s: %d fetches for %d bytes", form, got.fetches, got.bytes)
		}
		h.wantAsProduced(form+", no rack", h.replay(12, 1<<20, nil))
		bt.Want(t, form+": zstd before v10", slices.Contains(h.replay(9, 1<<20, nil).codecs, bt.Zstd), false)
		if form == "decoded" {
			h.rest()
		}
	}
}

func TestE37HistoryGetsItsProducersCodecUnderAQuota(t *testing.T) {
	t.Parallel()
	h := newHistory(t, bt.Start(t, nil), 1, "uncompressed")
	h.produce(10, 100, bt.Snappy)
	h.set("compression.type", "producer")
	h.wantCodec("without a quota", h.replay(12, 1<<20, nil), bt.None)

	h.conn.SetQuota(t, "client-id", *h.conn.ClientID, "consumer_byte_rate", 1e9)
	h.wantAsProduced("with one", h.replay(12, 1<<20, nil))
	bt.Want(t, "snappy has a framing", strings.Contains(string(h.conn.Fetch(h.topic, 0, 0).RecordBatches), "SNAPPY"), false)
}

func TestE38ConsumersAtTheSamePlaceShareTheCompression(t *testing.T) {
	t.Parallel()
	h := newHistory(t, bt.Start(t, nil), 1, "uncompressed")
	h.produce(100, 100, bt.None)
	h.set("compression.type", "lz4")

	before := h.broker.Metric(t, recodedBytes)
	var receivers []func() kmsg.Response
	for range 5 {
		c := bt.Dial(t, h.broker.Addr)
		request := bt.FetchRequest(12, 0, h.topic, bt.FetchFrom{BytesMax: 200_000})
		correlation := c.Send(request, 12)
		receivers = append(receivers, func() kmsg.Response { return c.Receive(request, correlation) })
	}
	for _, receive := range receivers {
		batches, err := bt.DecodeBatches(receive().(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches)
		bt.Require(t, "batches", err == nil && len(batches) > 0, true)
		bt.Want(t, "codec", batches[0].Codec, bt.LZ4)
	}
	h.wantCodec("the whole log", h.replay(12, 200_000, nil), bt.LZ4)
	h.wantWorkOf("six consumers", replayed{recoded: int(h.broker.Metric(t, recodedBytes) - before)}, 1.3)
}

func TestE38ReplayWorkIsProportionalToItsBytes(t *testing.T) {
	for _, cacheBytes := range []string{"0", "2000000", "64000000"} {
		t.Run(cacheBytes, func(t *testing.T) {
			t.Parallel()
			b := bt.Start(t, map[string]string{"broker.rack": "a", "millrace.cache.bytes": cacheBytes})
			for _, limit := range []int32{1, 20_000, 1 << 20} {
				what := fmt.Sprint("a limit of ", limit)
				h := newHistory(t, b, 4, "uncompressed")
				h.produce(1, 3000, bt.LZ4)
				h.produce(20, 20, bt.LZ4)
				h.set("compression.type", "producer")
				got := h.replay(12, limit, nil)
				h.wantAsProduced(what, got)
				h.wantWorkOf(what+", compressed", got, 4)

				h = newHistory(t, b, 2, "producer")
				h.produce(1, 10_000, bt.LZ4)
				h.set("compression.type", "uncompressed")
				got = h.replay(12, limit, nil)
				h.wantCodec(what, got, bt.None)
				h.wantWorkOf(what+", unpacked", got, 5)
			}
		})
	}
}

func TestE39UncompressedSendsNoCodecAtOnce(t *testing.T) {
	t.Parallel()
	// The large record has no room among the responses, and is streamed.
	b := bt.Start(t, map[string]string{"broker.rack": "a", "queued.max.request.bytes": "16777216", "socket.request.max.bytes": "8000000",
		"millrace.produce.decoded.bytes.max": "10000000"})
	h := newHistory(t, b, 1, "producer")
	h.produce(30, 1000, bt.None) // enough to be streamed, up to the first kept batch
	h.produce(40, 50, bt.Gzip, bt.None, bt.Snappy, bt.LZ4, bt.Zstd)
	large := bt.Record{Timestamp: goldenTime, Value: make([]byte, 9<<20)}
	h.conn.MustProduce(h.topic, 0, bt.NewBatch(large).Compressed(bt.Zstd))
	h.records = append(h.records, large)
	h.replay(12, 1<<20, nil)
	h.produce(8, 50, bt.Gzip, bt.Snappy, bt.LZ4, bt.Zstd) // Produce puts these into the tail cache.

	h.set("compression.type", "uncompressed")
	for _, version := range []int16{12, 4} {
		for _, limit := range []int32{300_000, 4 << 20} {
			h.wantCodec(fmt.Sprint("version ", version), h.replay(version, limit, nil), bt.None)
		}
	}
	bt.Want(t, "the large record was streamed", b.Metric(t, "millrace_kafka_fetch_streamed_batches_total") > 0, true)
	for _, version := range []int16{0, 3} {
		part := h.conn.FetchParts(bt.FetchRequest(version, 0, h.topic, bt.FetchFrom{Offset: 30_000, BytesMax: 100_000}))[0]
		messages, _, err := bt.DecodeMessages(part.RecordBatches)
		compressed := strings.Count(string(part.RecordBatches), "checkout") < len(messages)
		if err != nil || len(messages) < 250 || compressed {
			t.Errorf("version %d: %d messages, compressed %t: %v", version, len(messages), compressed, err)
		}
	}
}
