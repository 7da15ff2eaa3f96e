//go:build sim

package cluster

import (
	"fmt"
	"testing"
	"time"

	bt "millrace/test/brokertest"
)

func TestN87NodeWhoseDiskHangsNamesItsSuccessor(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.start()
		sick := bt.Pick(s.Nodes...)
		p, c := s.newPartition(sick), s.startDefaultClient()
		thaw := hang(sick, "")
		go c.watch(2 * pauseMax)
		state := p.awaitSuccessor(sick).AwaitPartition(s.t, p.topic, 0, func(p bt.Partition) bool { return p.Leader != sick.ID })
		time.Sleep(beyondSession)
		want := fmt.Sprint(state.Leader, state.LeaderEpoch)
		named := sick.Metadata(s.t, p.topic.Name).Topics[0].Partitions[0]
		sees(s.t, "the leader and epoch in Metadata", want, named.Leader, named.LeaderEpoch)
		time.Sleep(pauseMax)
		thaw()
		p.awaitEverywhere("first")
	})
}
