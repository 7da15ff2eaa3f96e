//go:build sim

package cluster

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	bt "millrace/test/brokertest"
)

func TestN88FollowerThatMeetsASharedStallFirstStaysInSync(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.start()
		leader := s.Nodes[0]
		w := wireClient{s.t, leader, s.newPartition(leader).topic}
		for _, delay := range []time.Duration{time.Hour, 2 * time.Second} {
			time.Sleep(2*probation + rand.N(time.Second))
			before := fmt.Sprint(s.partitionStates())
			late := bt.Pick(s.Others(leader)...)
			thawLate := delayData(late, time.Hour)
			answer := w.begin(w.produceRequest(-1, oneRecord()))
			time.Sleep(100 * time.Millisecond) // The other two have written the record, and have nothing more to write.
			others := s.Others(late)
			thaws := []func(){delayData(others[0], delay), delayData(others[1], delay), thawLate}
			time.Sleep(pauseMax)
			for _, thaw := range thaws {
				thaw()
				time.Sleep(100 * time.Millisecond)
			}
			sees(s.t, "the waiting Produce", "0", producedPart(answer()).ErrorCode)
			time.Sleep(beyondSession)
			sees(s.t, "the partition", before, s.partitionStates())
		}
	})
}
