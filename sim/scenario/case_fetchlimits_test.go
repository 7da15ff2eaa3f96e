//go:build sim

package scenario

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// A consumer gets all records in the end, however much a response holds and however long it waits.

// eachSource runs a check with records that come from the page cache, from the disk and from the broker's cache. The check calls
// prepare before each Fetch.
func eachSource(t *testing.T, check func(e *exact, prepare func())) {
	exactly(t, 1, func(e *exact) {
		e.begin("millrace.cache.bytes=0")
		check(e, func() {})
		check(e, e.evict)
		e.node.Stop(e.T)
		e.begin("millrace.cache.bytes=67108864")
		check(e, func() {})
	})
}

func TestFetchIsAsFullAsItsLimitsAllow(t *testing.T) {
	const partitions, records, valueBytes = 4, 12, 1000
	eachSource(t, func(e *exact, prepare func()) {
		topic, size := e.newTopic(partitions), len(numbered(0, valueBytes).Encode())
		for p := range int32(partitions) {
			e.fill(topic, p, records, valueBytes)
		}
		for range 60 {
			var from []bt.FetchFrom
			for _, p := range rand.Perm(partitions) {
				limit := bt.Pick(1, size, 2*size-1, 3*size, 1+rand.IntN(14*size))
				from = append(from, bt.FetchFrom{Partition: int32(p), Offset: rand.Int64N(records + 1), BytesMax: int32(limit)})
			}
			req := bt.FetchRequest(bt.Pick[int16](4, 10, 16), 0, topic, from...)
			req.MaxBytes = int32(bt.Pick(0, 1, 4*size, rand.IntN(20*size), 1<<20, 1<<20))
			prepare()
			sent, room := 0, int(req.MaxBytes)
			for i, part := range e.conn.FetchParts(req) {
				// Each earlier partition may have reserved a batch more than it has sent.
				fits := func(room int) int {
					return min(max(min(int(from[i].BytesMax), room), 0)/size, records-int(from[i].Offset))
				}
				least, most := fits(room-sent-2*i*size), fits(room-sent)
				if sent == 0 && from[i].Offset < records { // The first batch may exceed all limits (KIP-74).
					least = max(most, 1)
					most = least
				}
				e.between(fmt.Sprintf("the batches of place %d in %+v within %d bytes", i, from, room),
					float64(e.numberedIn(part, from[i].Offset)), float64(least), float64(most))
				sent += len(part.RecordBatches)
			}
		}
	})
}

func TestFetchWaitsOnlyForBytesThatItCouldSend(t *testing.T) {
	const wait, size = 100 * time.Millisecond, 10_000
	eachSource(t, func(e *exact, prepare func()) {
		topic, rolled := e.newTopic(2), e.newTopic(1, "internal.segment.bytes=25000")
		e.fill(topic, 0, 4, size)
		e.fill(topic, 1, 4, size)
		e.fill(rolled, 0, 3, size)
		e.conn.Fetch(topic, 0, 0) // That fills the cache, if there is one.
		for _, c := range []struct {
			what            string
			from            []bt.FetchFrom
			least, inAll    int32
			waits, inRolled bool
		}{
			{what: "enough", from: fromAll(1, 0), least: 4 * size},
			{what: "too little", from: fromAll(1, 0), least: 5 * size, waits: true},
			{what: "enough in two partitions", from: fromAll(2, 1), least: 6 * size},
			{what: "too little in two", from: fromAll(2, 1), least: 7 * size, waits: true},
			{what: "nothing", from: fromAll(2, 4), least: 1, waits: true},
			{what: "no minimum", from: fromAll(2, 4)},
			{what: "no partition", least: 1},
			{what: "an error beside nothing", from: []bt.FetchFrom{{Offset: 4}, {Partition: 1, Offset: 5}}, least: 1},
			{what: "a partition's limit of the minimum", from: []bt.FetchFrom{{BytesMax: 25_000}}, least: 25_000},
			{what: "a partition's limit below it", from: []bt.FetchFrom{{BytesMax: 25_000}}, least: 35_000, waits: true},
			{what: "a first batch above its limit", from: []bt.FetchFrom{{Partition: 1, BytesMax: 1}}, least: size},
			{what: "later batches above theirs", from: []bt.FetchFrom{{Offset: 3}, {Partition: 1, BytesMax: 1}}, least: 15_000, waits: true},
			{what: "a response that is full", from: fromAll(2, 0), least: 9 * size, inAll: 25_000},
			{what: "the end of a segment", from: fromAll(1, 0), least: 9 * size, inRolled: true},
		} {
			req := bt.FetchRequest(12, int32(wait.Milliseconds()), map[bool]bt.Topic{false: topic, true: rolled}[c.inRolled], c.from...)
			if req.MinBytes = c.least; c.inAll > 0 {
				req.MaxBytes = c.inAll
			}
			took := map[bool]time.Duration{true: wait}[c.waits]
			e.takes("a Fetch with "+c.what, took, atOnce, func() { fetch(e.conn, req) })
		}
		prepare()
		e.sees("the records afterwards", "4", e.numberedIn(e.conn.Fetch(topic, 1, 0), 0))
	})
}

// Little is built for a client that has not shown that it reads.
func TestResponsesGrowWithWhatAConnectionHasRead(t *testing.T) {
	const first, size = 256 << 10, 10_000
	exactly(t, 1, func(e *exact) {
		e.node.Thresholds.WideRequest = 2
		e.begin("millrace.cache.bytes=0")
		topic := e.newTopic(3)
		e.fill(topic, 0, 120, size)
		for what, prepare := range map[string]func(){"resident": func() {}, "cold": e.evict} {
			for _, partitions := range []int32{1, 3} {
				conn := e.dial(e.node)
				for _, most := range []float64{first, 2 * first, 4 * first} {
					prepare()
					part := conn.FetchParts(bt.FetchRequest(12, 0, topic, fromAll(partitions, 0)...))[0]
					e.between(fmt.Sprint("the bytes of ", what, " records among ", partitions, " partitions"),
						float64(e.numberedIn(part, 0)*size), 0.85*most, most)
				}
			}
		}
	})
}

func TestFetchesOfAClientThatDoesNotReadWaitForIt(t *testing.T) {
	const fetches = 40
	exactly(t, 1, func(e *exact) {
		e.begin("millrace.cache.bytes=0")
		topic := e.newTopic(1)
		e.fill(topic, 0, 20, 10_000)
		for _, prepare := range []func(){func() {}, e.evict} {
			for _, reads := range []bool{true, false} {
				prepare()
				conn := e.dial(e.node)
				var receives []func() *kmsg.FetchResponse
				built := e.increases(e.node, func() {
					for range fetches {
						receives = append(receives, send[*kmsg.FetchResponse](conn, bt.FetchRequest(12, 0, topic, fromAll(1, 0)...)))
					}
					time.Sleep(200 * time.Millisecond) // The socket fills.
				}, "millrace_kafka_fetched_records_total")[0]
				e.between("the responses that were built", built/20, 1, fetches/2)
				for i := 0; reads && i < fetches; i++ {
					e.takes("a response", 0, 30*time.Millisecond, func() { e.sees("its records", "20", e.numberedIn(receives[i]().Topics[0].Partitions[0], 0)) })
				}
				conn.NetConn.Close()
			}
		}
	})
}

func TestConsumerOverItsQuotaGetsABurstAndThenNothing(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(1)
		e.fill(topic, 0, 24, 10_000)
		e.conn.SetQuota(e.T, "client-id", "t", "consumer_byte_rate", 10_000)
		request := func(id, epoch int32) (resp *kmsg.FetchResponse) {
			req := inSession(bt.FetchRequest(12, 5000, topic, fromAll(1, 0)...), id, epoch)
			req.MinBytes = 1 << 20
			e.takes("a Fetch", 0, atOnce, func() { resp = fetch(e.dial(e.node), req) }) // A throttled connection is not read.
			return resp
		}
		burst := request(0, 0)
		e.sees("the records of a window of 10 seconds, and the throttle time", "9 0", e.numberedIn(burst.Topics[0].Partitions[0], 0), burst.ThrottleMillis)
		e.between("the throttle time of the next", float64(request(burst.SessionID, 1).ThrottleMillis), 7000, 9000)
		kept := request(burst.SessionID, 2)
		e.sees("the topics over the quota, whether it is throttled and keeps its session", "0 true true",
			len(kept.Topics), kept.ThrottleMillis > 0, kept.SessionID == burst.SessionID)
		anew := request(burst.SessionID, 0)
		e.sees("the topics, the id and the sessions after a new start", "0 0 0", len(anew.Topics), anew.SessionID, e.sumOf(e.node, "kafka_fetch_sessions ", ""))
		e.conn.SetQuota(e.T, "client-id", "t", "consumer_byte_rate", 0)
	})
}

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
			grown := e.increases(e.node, func() {
				receive := send[*kmsg.FetchResponse](e.conn, req)
				time.Sleep(10 * time.Millisecond) // The socket fills.
				meanwhile()
				bytes := 0
				for i, part := range receive().Topics[0].Partitions {
					records, bytes = append(records, e.numberedIn(part, from[i].Offset)), bytes+len(part.RecordBatches)
					e.between("the bytes of a partition", float64(len(part.RecordBatches)), 600_000, 1<<20)
				}
				e.between("the bytes of the response", float64(bytes), 1_650_000, float64(req.MaxBytes))
			}, "millrace_kafka_fetch_padding_bytes_total", "millrace_kafka_fetches_blocking_total", "millrace_kafka_fetched_records_total")
			e.sees("the responses that a worker has encoded", "0", grown[1])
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
		large, small, packed := e.newTopic(1), e.newTopic(1), e.newTopic(1, "compression.type=gzip")
		e.fill(large, 0, 20, 10_000)
		e.fill(small, 0, 200, 1000)
		e.fill(packed, 0, 2, 1000)
		want := func(what string, workers int, version int16, topic bt.Topic, offset int64, limit int32) {
			e.counted(what, e.node, counts{"kafka_fetches_blocking_total": workers}, func() {
				e.numberedIn(e.conn.FetchParts(bt.FetchRequest(version, 0, topic, bt.FetchFrom{Offset: offset, BytesMax: limit}))[0], offset)
			})
		}
		want("a segment that is not mapped", 1, 9, large, 15, 0)
		want("another", 1, 9, small, 199, 0)
		want("few records", 0, 9, large, 15, 0)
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
	})
}

func TestFetchHasTheCodecOfItsTopic(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(1, bt.KeepCompressed+"=true")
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
		e.sees("code:codecs for v10, and for v9 before and at zstd", "0:14 0:1 0:0", codecs(10, topic, 0), codecs(9, topic, 0), codecs(9, topic, 1))

		topic = e.newTopic(1, bt.KeepCompressed+"=false")
		for i, name := range []string{"uncompressed", "gzip", "snappy", "lz4", "zstd"} {
			e.sees("the change", "0", e.conn.AlterTopic(topic.Name, bt.Change("compression.type", 0, &name)))
			e.conn.MustProduce(topic, 0, bt.BatchOf(value))
			want := "0:" + strings.Repeat(fmt.Sprint(i), i+1)
			e.sees("code:codecs with "+name+", twice", want+" "+want, codecs(12, topic, 0), codecs(12, topic, 0))
		}
	})
}
