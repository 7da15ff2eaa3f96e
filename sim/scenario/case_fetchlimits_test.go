//go:build sim

package scenario

import (
	"fmt"
	"math/rand/v2"
	"slices"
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

// mapSegments reads a partition's first record in a version that bypasses the cache. A worker does that, and never waits for more.
func (e *exact) mapSegments(topic bt.Topic, partition int32) {
	e.conn.FetchParts(bt.FetchRequest(9, 0, topic, bt.FetchFrom{Partition: partition, BytesMax: 1}))
}

// Tiny records take twice the bytes in a segment that they take in a response.
func TestFetchOfTinyRecordsIsFull(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin("millrace.cache.bytes=0")
		topic := e.newTopic(1)
		batch := bt.BatchOf(slices.Repeat([]string{"v"}, 10)...)
		parts := slices.Repeat([]bt.Part{{Records: batch.Encode()}}, 100)
		for range 30 {
			e.conn.ProduceParts(12, -1, topic, parts...)
		}
		for _, limit := range []float64{1000, 32 << 10, 256 << 10, 300_000} {
			part := e.conn.FetchParts(bt.FetchRequest(12, 0, topic, bt.FetchFrom{BytesMax: int32(limit)}))[0]
			e.between("the bytes of a response", float64(len(part.RecordBatches)), 0.85*limit, limit)
		}
	})
}

func TestFetchWaitsOnlyForBytesThatItCouldSend(t *testing.T) {
	const wait, size = 100 * time.Millisecond, 10_000
	eachSource(t, func(e *exact, prepare func()) {
		topic, rolled := e.newTopic(2), e.newTopic(2, "internal.segment.bytes=25000")
		e.fill(topic, 0, 4, size)
		e.fill(topic, 1, 4, size)
		e.fill(rolled, 0, 3, size)
		e.conn.Fetch(topic, 0, 0) // That fills the cache, if there is one.
		e.mapSegments(topic, 1)
		e.fill(rolled, 1, 1, size)
		e.mapSegments(rolled, 0)
		e.mapSegments(rolled, 1)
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
			{what: "the end of a segment, and more behind it", from: fromAll(2, 0), least: 9 * size, inRolled: true},
		} {
			req := bt.FetchRequest(12, int32(wait.Milliseconds()), map[bool]bt.Topic{false: topic, true: rolled}[c.inRolled], c.from...)
			if req.MinBytes = c.least; c.inAll > 0 {
				req.MaxBytes = c.inAll
			}
			if c.inRolled {
				req.Version = 9 // The cache would hide the end of the segment.
			}
			for req.IsolationLevel = range int8(2) {
				e.takes("a Fetch with "+c.what, map[bool]time.Duration{true: wait}[c.waits], atOnce, func() { fetch(e.conn, req) })
			}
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

func TestBrokersLimitCapsAResponseAndItsMinimum(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin("fetch.max.bytes=55000")
		topic := e.newTopic(2)
		e.fill(topic, 0, 10, 10_000)
		e.mapSegments(topic, 0)
		req := bt.FetchRequest(12, 5000, topic, fromAll(2, 0)...)
		req.MinBytes = 1 << 20
		for range 2 { // The second has its records from the cache.
			e.takes("a Fetch", 0, atOnce, func() { e.sees("its records", "5", e.numberedIn(e.conn.FetchParts(req)[0], 0)) })
		}
	})
}
