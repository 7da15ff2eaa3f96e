//go:build sim

package scenario

import (
	"testing"
	"time"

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
		e.passes("a write that nobody polls for any more", counts{told: 1}, func() {
			e.dial(p.follower).FetchParts(bt.FetchRequest(12, 10, topic, fromAll(partitions, 2*rounds)...))
			e.conn.Send(toAll(topic, partitions, 0, bt.BatchOf("v")), 12)
			time.Sleep(time.Second) // They are committed.
		})
	})
}

func TestReadersContinueWithoutTheIndex(t *testing.T) {
	const rounds, bytes = 50, 10_000
	exactly(t, 1, func(e *exact) {
		e.begin("millrace.cache.bytes=0")
		topic, offset := e.newTopic(1), int64(0)
		read := func(limit int32) {
			offset += int64(e.numberedIn(e.conn.FetchParts(bt.FetchRequest(12, 0, topic, bt.FetchFrom{Offset: offset, BytesMax: limit}))[0], offset))
		}
		e.fill(topic, 0, 1, 10)
		read(0)
		e.passes("a reader at the end", counts{"read: from the index": 0}, func() {
			for range rounds {
				e.fill(topic, 0, 1, 10)
				read(0)
			}
		})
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
	})
}
