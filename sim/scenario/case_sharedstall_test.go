//go:build sim

package scenario

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

func TestN88FollowerThatMeetsASharedStallFirstStaysInSync(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		leader := s.Nodes[0]
		w := lab.WireClient{T: s.T, Node: leader, Topic: s.NewPartition(leader).Topic}
		for _, delay := range []time.Duration{time.Hour, 2 * time.Second} {
			time.Sleep(2*lab.Probation + rand.N(time.Second))
			before := fmt.Sprint(s.partitionStates())
			late := bt.Pick(s.Others(leader)...)
			thawLate := delayData(late, time.Hour)
			answer := w.Begin(w.ProduceRequest(-1, lab.OneRecord()))
			time.Sleep(100 * time.Millisecond) // The other two have written the record, and have nothing more to write.
			others := s.Others(late)
			thaws := []func(){delayData(others[0], delay), delayData(others[1], delay), thawLate}
			time.Sleep(lab.PauseMax)
			for _, thaw := range thaws {
				thaw()
				time.Sleep(100 * time.Millisecond)
			}
			bt.RequireCode(s.T, "the waiting Produce", lab.ProducedPart(answer()).ErrorCode, bt.ErrNone)
			time.Sleep(lab.BeyondSession)
			bt.Require(s.T, "the partition's leader, epoch and ISR", fmt.Sprint(s.partitionStates()), before)
		}
	})
}
