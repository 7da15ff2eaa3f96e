//go:build sim

package scenario

import (
	"testing"
	"time"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// Under steady traffic a distant follower is never at the log end, but always where that was a moment ago.
func TestFollowerThatKeepsPaceStaysInSync(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.Set("replica.lag.time.max.ms", "5000")
		s.StartAll()
		leader := s.Controller(s.T, s.Nodes[0])
		w := lab.WireClient{T: s.T, Node: leader, Topic: s.NewPartition(leader).Topic}
		s.Others(leader)[0].Host().Delay = 50 * time.Millisecond
		conn := w.Dial()
		// Records come faster than the follower's round trip, for over twice the allowed lag.
		for began := time.Now(); time.Since(began) < 12*time.Second; time.Sleep(10 * time.Millisecond) {
			conn.Request(bt.ProduceRequest(9, 1, w.Topic, bt.Part{Records: bt.BatchOf("v").Encode()}), 9)
		}
		bt.Want(s.T, "ISR shrinks", s.sumOf(leader, "replication_isr_shrinks_total", ""), 0)
	})
}
