//go:build sim

package scenario

import (
	"runtime"
	"testing"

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
