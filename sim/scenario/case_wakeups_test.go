//go:build sim

package scenario

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	bt "millrace/test/brokertest"
)

// A wake-up, a lookup or a buffer too many changes no answer, and no time passes for it.

func TestLoopIsWokenOnceForEachResult(t *testing.T) {
	const rounds, partitions, told = 50, 8, "wake: a loop is told"
	exactly(t, 3, func(e *exact) {
		for _, n := range e.Nodes {
			n.Host().CPUs, n.Host().YieldOneIn = 1, 0 // A request that is interrupted is written in two rounds.
		}
		p := e.beginPair()
		topic := p.newTopic(partitions)
		write := func() {
			for range rounds {
				produce(e.conn, toAll(topic, partitions, -1, bt.BatchOf("v")))
			}
		}
		write()
		time.Sleep(time.Second) // The follower is on the live lane.
		e.passes("acknowledgements of one frame", counts{told: rounds, "replicate: the timer sends": 0}, write)
		e.passes("a poll without news", counts{told: 0}, func() {
			fetch(e.conn, bt.FetchRequest(12, 2000, topic, fromAll(partitions, 2*rounds)...))
		})
		e.passes("records that a poll waits for", counts{told: rounds}, func() {
			for offset := range int64(rounds) {
				poll := send[*kmsg.FetchResponse](e.dial(e.node), bt.FetchRequest(12, 2000, topic, bt.FetchFrom{Offset: 2*rounds + offset}))
				time.Sleep(time.Millisecond) // It begins to wait.
				produce(e.conn, toAll(topic, partitions, -1, bt.BatchOf("v")))
				poll()
			}
		})
		e.passes("a write that nobody polls for any more", counts{told: 1}, func() {
			e.conn.Send(toAll(topic, partitions, 0, bt.BatchOf("v")), 12)
			time.Sleep(time.Second) // They are committed.
		})
	})
}

func TestReaderAtTheEndContinuesWithoutTheIndex(t *testing.T) {
	const rounds = 50
	exactly(t, 1, func(e *exact) {
		e.begin("millrace.cache.bytes=0")
		topic, offset := e.newTopic(1), int64(0)
		read := func() {
			offset += int64(e.numberedIn(e.conn.FetchParts(bt.FetchRequest(12, 0, topic, bt.FetchFrom{Offset: offset}))[0], offset))
		}
		e.fill(topic, 0, 1, 10)
		read()
		e.passes("a reader at the end", counts{"read: from the index": 0}, func() {
			for range rounds {
				e.fill(topic, 0, 1, 10)
				read()
			}
		})
	})
}

func TestFollowerThatIsBehindIsServedWithoutTheIndex(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		for _, n := range e.Nodes {
			n.Thresholds.AnswerBytes = 50_000
		}
		p := e.beginPair("millrace.cache.bytes=0")
		topic := p.newTopic(1)
		p.leaveBehind(20, 40_000, topic)
		e.evict()
		e.passes("its return", counts{"read: from the index": 1}, func() { e.begin(); e.awaitInSync() })
	})
}

func TestSecondColdFetchOfAConnectionBeginsWithTheEndOfTheFirst(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(2)
		produce(e.conn, toAll(topic, 2, -1, numbered(0, 10)))
		for range 10 { // The connection shows that it reads.
			e.mapSegments(topic, 0)
		}
		e.evict()
		time.AfterFunc(time.Millisecond, e.hold(disktest.KindRead, ".msg"))
		e.takes("both", time.Millisecond, time.Millisecond, func() {
			first := send[*kmsg.FetchResponse](e.conn, bt.FetchRequest(12, 0, topic, bt.FetchFrom{}))
			second := send[*kmsg.FetchResponse](e.conn, bt.FetchRequest(12, 0, topic, bt.FetchFrom{Partition: 1}))
			first()
			second()
		})
	})
}

func TestFollowerWritesTheSmallAppendsOfAFrameInOneRound(t *testing.T) {
	const partitions = 8
	exactly(t, 3, func(e *exact) {
		for _, n := range e.Nodes {
			n.Host().CPUs, n.Host().YieldOneIn = 4, 0
		}
		p := e.beginPair()
		topic := p.newTopic(partitions)
		write := func() { produce(e.conn, toAll(topic, partitions, -1, bt.BatchOf("v"))) }
		write()
		time.Sleep(time.Second) // The follower is on the live lane.
		e.counted("one request", p.follower, counts{"engine_write_batches_total": 1}, write)
	})
}

func TestSmallRecordsAreCopiedIntoTheResponseItself(t *testing.T) {
	const partitions, bytes = 20, 3000
	exactly(t, 1, func(e *exact) {
		e.node.Thresholds.CopyBytesMax = partitions * bytes * 11 / 10
		e.begin()
		topic := e.newTopic(partitions)
		produce(e.conn, toAll(topic, partitions, -1, numbered(0, bytes)))
		for _, source := range []string{"the segments", "the cache"} {
			e.passes("records from "+source, counts{"reply: copied": partitions, "reply: copied and spliced": 0}, func() {
				fetch(e.conn, bt.FetchRequest(12, 0, topic, fromAll(partitions, 0)...))
			})
		}
		many := e.newTopic(1)
		e.fill(many, 0, 100, 100)
		e.conn.Fetch(many, 0, 0)
		e.passes("small batches that are neighbours in the cache", counts{"reply: copied": 0, "reply: spliced": 1}, func() { e.conn.Fetch(many, 0, 0) })
	})
}
