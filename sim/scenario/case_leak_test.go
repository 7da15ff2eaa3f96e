//go:build sim

package scenario

import (
	"runtime"
	"testing"
	"time"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// No gauge counts the small structures of requests, pulls and waits. The simulated disks share the heap, but hold few objects.
func TestSteadyTrafficLeavesNoObjectsBehind(t *testing.T) {
	const rounds = 1500
	simulate(t, nodes(3), func(s *simulation) {
		s.Set("millrace.cache.bytes", "0")
		for _, n := range s.Nodes {
			n.FixedStores = true
		}
		s.StartAll()
		w := lab.WireClient{T: s.T, Node: s.Nodes[0], Topic: s.NewPartition(s.Nodes[0]).Topic}
		producer, consumers, offset := w.Dial(), []*bt.Conn{w.Dial(), bt.Dial(s.T, s.Nodes[1].Addr)}, int64(1)
		objectsAfterTraffic := func() int64 {
			for range rounds {
				poll, polls := w.LongPoll(offset, ""), map[*bt.Conn]int32{}
				for _, c := range consumers {
					polls[c] = c.Send(poll, poll.Version)
				}
				producer.MustProduce(w.Topic, 0, lab.OneRecord())
				for _, c := range consumers {
					c.Receive(poll, polls[c])
				}
				offset++
			}
			var stats runtime.MemStats
			runtime.GC()
			runtime.GC() // A sync.Pool lets go in the second cycle.
			runtime.ReadMemStats(&stats)
			return int64(stats.HeapObjects)
		}
		warm := objectsAfterTraffic()
		grown := objectsAfterTraffic() - warm
		s.T.Logf("%d rounds have left %d objects", rounds, grown)
		if grown > rounds/2 {
			s.T.Fail()
		}
	})
}

// The stop hurries the long polls, and halts the loop while that builds their responses in turns.
func TestForcedStopEndsTheLeasesOfUnfinishedResponses(t *testing.T) {
	const partitions, consumers = 8, 20
	exactly(t, 1, func(e *exact) {
		e.complains("clients were cut off")
		e.node.Thresholds.RoundBytes, e.node.Thresholds.LoopReplyMax = 1000, 30_000
		e.node.Host().YieldOneIn = 2 // Otherwise the loop would finish before the stop goes on.
		e.begin("millrace.cache.bytes=0")
		topic := e.newTopic(partitions)
		for p := range int32(partitions) {
			e.fill(topic, p, 4, 5000)
			e.conn.Batches(topic, p, 0)
		}

		poll := bt.FetchRequest(12, 60_000, topic, fromAll(partitions, 0)...)
		poll.MinBytes = 1 << 20
		for range consumers {
			e.dial(e.node).Send(poll, 12)
		}
		time.Sleep(atOnce)
		e.passes("the stop", counts{"encode: in turns": consumers}, func() { e.forceStop(e.node, expired) })
		e.begin()
	})
}
