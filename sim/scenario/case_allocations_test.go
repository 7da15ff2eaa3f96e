//go:build sim

package scenario

import (
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	bt "millrace/test/brokertest"
)

// allocated is what one function of the brokers has allocated.
type allocated struct{ objects, bytes, bytesInUse int64 }

// allocations returns the memory profile of the data path, by the innermost function of this module.
func allocations() map[string]allocated {
	runtime.GC()
	runtime.GC() // The profile is one cycle behind.
	n, _ := runtime.MemProfile(nil, true)
	records, all := make([]runtime.MemProfileRecord, n+100), map[string]allocated{}
	n, _ = runtime.MemProfile(records, true)
	for _, r := range records[:n] {
		for frames, more := runtime.CallersFrames(r.Stack()), true; more; {
			var f runtime.Frame
			f, more = frames.Next()
			name, ours := strings.CutPrefix(f.Function, "millrace/")
			if ours && slices.ContainsFunc(dataPath, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
				a := all[name]
				all[name] = allocated{a.objects + r.AllocObjects, a.bytes + r.AllocBytes, a.bytesInUse + r.InUseBytes()}
			}
			more = more && !ours
		}
	}
	return all
}

// allocatedBy returns what an action adds to allocations.
func allocatedBy(do func()) map[string]allocated {
	runtime.MemProfileRate = 1
	before := allocations()
	do()
	all := allocations()
	runtime.MemProfileRate = 0
	for name, b := range before {
		a := all[name]
		all[name] = allocated{a.objects - b.objects, a.bytes - b.bytes, a.bytesInUse - b.bytesInUse}
	}
	return all
}

// dataPath holds the beginnings of the names of its functions.
var dataPath = []string{"engine", "kafka", "netio.", "netio/peer.(*Conn)", "node.", "node/replica", "perf."}

// wantNoAllocations repeats a round of traffic until the pools are warm. From then on no function may allocate for the rounds, or keep
// ever more memory.
func (e *exact) wantNoAllocations(round func()) {
	const rounds = 300
	for range rounds {
		round()
	}
	all := allocatedBy(func() {
		for range rounds {
			round()
		}
	})
	e.between("the bytes of the buffer pool", e.sumOf(e.node, "pool_", "_bytes "), 0, 2<<20)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		objects, kept := all[name].objects, all[name].bytesInUse
		// The pool's buffers have a gauge. The map of the waits grows here alone, where all its keys have one hash.
		// A link's buffer grows to the largest frame, which any round may bring.
		mayKeep := strings.HasPrefix(name, "perf.") || strings.HasPrefix(name, "kafka/purgatory.") || name == "netio/peer.(*Conn).read"
		if objects > rounds/5 || kept > 8*rounds && !mayKeep {
			e.T.Errorf("in %d rounds, %s has allocated %d objects and kept %d bytes", rounds, name, objects, kept)
		}
	}
}

func TestReplicatedTrafficAllocatesNothing(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.begin("millrace.cache.bytes=65536")
		topic, offset := e.newTopic(3), int64(0)
		consumers := []*bt.Conn{e.dial(e.node), e.dial(e.Nodes[1])}
		e.wantNoAllocations(func() {
			var polls []func() *kmsg.FetchResponse
			for _, c := range consumers {
				polls = append(polls, send[*kmsg.FetchResponse](c, bt.FetchRequest(16, 5000, topic, fromAll(3, offset)...)))
			}
			produce(e.conn, toAll(topic, 3, -1, bt.BatchOf("v").Idempotent(7, 0, int32(offset))))
			for _, poll := range polls {
				poll()
			}
			offset++
		})
	})
}

func TestFsyncedTrafficAllocatesNothing(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		alone, timed := e.newTopic(1, "flush.messages=1"), e.newTopic(1, "flush.ms=0")
		e.wantNoAllocations(func() {
			e.conn.MustProduce(alone, 0, bt.BatchOf("v"))
			e.conn.MustProduce(timed, 0, bt.BatchOf("v"))
		})
		journaled := e.newTopic(4, "flush.messages=1")
		e.wantNoAllocations(func() { produce(e.conn, toAll(journaled, 4, -1, bt.BatchOf("v"))) })
	})
}

func TestFetchSessionAllocatesNothing(t *testing.T) {
	const partitions = 20
	exactly(t, 1, func(e *exact) {
		e.begin("millrace.cache.bytes=0")
		topic, next := e.newTopic(partitions), int32(0)
		conns := []*bt.Conn{e.dial(e.node), e.dial(e.node)}
		session := conns[0].NewFetchSession(topic, partitions, 12)
		e.wantNoAllocations(func() {
			next++
			session.Conn = conns[next/2%2] // The parked partitions wake, and are parked anew.
			receive := session.Send(5000)
			e.conn.MustProduce(topic, next%partitions, bt.BatchOf("v"))
			receive()
		})
	})
}

// The pools of a loop have a budget of bytes, which requests of this size would soon exhaust if they were not given back.
func TestWideFetchesAllocateNothing(t *testing.T) {
	const partitions = 100
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(partitions)
		e.fill(topic, 0, 1, 10)
		e.wantNoAllocations(func() { fetch(e.conn, bt.FetchRequest(12, 0, topic, fromAll(partitions, 0)...)) })
	})
}

// The small pieces of the first response exceed its own buffer, and the second is encoded while it is sent.
func TestCopiedAndStreamedResponsesAllocateNothing(t *testing.T) {
	const partitions = 10
	exactly(t, 1, func(e *exact) {
		t := &e.node.Thresholds
		t.CopyBytesMax, t.LoopReplyMax, t.NearEndBytes = 8000, 50_000, 0
		t.StreamSpanMin, t.StreamHeadBytes, t.StreamPieceBytes = 20_000, 4000, 16_000
		e.begin()
		small, long := e.newTopic(partitions), e.newTopic(1)
		produce(e.conn, toAll(small, partitions, -1, numbered(0, 3000)))
		e.fill(long, 0, 200, 1000)
		e.wantNoAllocations(func() {
			fetch(e.conn, bt.FetchRequest(9, 0, small, fromAll(partitions, 0)...))
			fetch(e.conn, bt.FetchRequest(12, 0, small, fromAll(partitions, 0)...))
			fetch(e.conn, bt.FetchRequest(12, 0, long, bt.FetchFrom{BytesMax: 60_000}))
		})
		e.wantPath("encode: while it is sent")
	})
}

// A request that does not wait ends the parking.
func TestParkingAgainAndAgainAllocatesNothing(t *testing.T) {
	const partitions = 20
	exactly(t, 1, func(e *exact) {
		e.begin("millrace.cache.bytes=0")
		topic := e.newTopic(partitions)
		session := e.dial(e.node).NewFetchSession(topic, partitions, 12)
		news := func() {
			e.conn.MustProduce(topic, 0, bt.BatchOf("v"))
			session.Request(5000)
		}
		e.wantNoAllocations(func() {
			session.Request(0)
			news()
		})
		e.counted("a request beside parked partitions", e.node, counts{"kafka_fetch_partitions_total": 1}, news)
	})
}

// A slice that grows by append leaves several times its size as garbage, and no budget is charged for that.
func TestFirstWideRequestsReserveTheirMemoryAtOnce(t *testing.T) {
	const topics, nameBytes = 1500, 200
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		known := e.newTopic(topics)
		corrupt := bt.BatchOf("v").Encode()
		corrupt[len(corrupt)-1]++
		produced, fetched := toAll(known, topics, -1, bt.BatchOf("v")), bt.FetchRequest(12, 0, known)
		for i := range topics {
			topic := bt.Topic{Name: fmt.Sprintf("%0*d", nameBytes, i)}
			produced.Topics[0].Partitions[i].Records = corrupt
			produced.Topics = append(produced.Topics, toAll(topic, 1, -1, bt.BatchOf("v")).Topics...)
			fetched.Topics = append(fetched.Topics, bt.FetchTopic(topic, fromAll(2, 0)...))
		}
		reserved := map[string]int64{
			"kafka.(*loop).produce": 2 * topics * nameBytes, "kafka.(*loop).parseFetch": 2 * topics * 1000,
			"kafka.(*fetchReader).fillSlots": topics * nameBytes,
		}
		for name, a := range allocatedBy(func() { produce(e.conn, produced); fetch(e.conn, fetched) }) {
			if most := reserved[name]*11/10 + 20_000; (strings.HasPrefix(name, "kafka.") || strings.HasPrefix(name, "kafka/wire.")) && a.bytes > most {
				e.T.Errorf("%s has allocated %d bytes, want %d at most", name, a.bytes, most)
			}
		}
	})
}

func TestFetchOnAWorkerAllocatesOnlyItsTask(t *testing.T) {
	const fetches = 100
	exactly(t, 1, func(e *exact) {
		e.node.Thresholds.LoopReplyMax = 1000
		e.begin("millrace.cache.bytes=0")
		topic, objects := e.newTopic(1), int64(0)
		e.fill(topic, 0, 1, 10_000)
		for _, a := range allocatedBy(func() {
			for range fetches {
				e.conn.Fetch(topic, 0, 0)
			}
		}) {
			objects += a.objects
		}
		e.between("the objects for each", float64(objects)/fetches, 1, 1.9)
	})
}

func TestAppendsOfGrowingSizesInOneWriteAllocateNothing(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(1)
		var parts []bt.Part
		for _, bytes := range []int{10, 10, 10, 10, 5000} {
			parts = append(parts, bt.Part{Records: numbered(0, bytes).Encode()})
		}
		e.wantNoAllocations(func() {
			time.AfterFunc(time.Millisecond, e.hold(disktest.KindWrite, ".msg"))
			e.conn.ProduceParts(12, -1, topic, parts...)
		})
	})
}

func TestFirstWriteOfEachPartitionAllocatesOneBundle(t *testing.T) {
	const partitions = 200
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic, objects := e.newTopic(partitions), int64(0)
		defer hang(e.node, ".msg")()
		for name, a := range allocatedBy(func() {
			e.conn.Send(toAll(topic, partitions, 0, bt.BatchOf("v")), 12)
			time.Sleep(atOnce) // The appends are gathered.
		}) {
			if strings.Contains(strings.ToLower(name), "bundle") {
				objects += a.objects
			}
		}
		e.between("the objects of the bundles", float64(objects), partitions, 1.2*partitions)
	})
}
