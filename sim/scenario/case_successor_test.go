//go:build sim

package scenario

import (
	"testing"
	"time"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

func TestN87NodeWhoseDiskHangsNamesItsSuccessor(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		sick := bt.Pick(s.Nodes...)
		p, c := s.NewPartition(sick), s.startDefaultClient()
		thaw := hang(sick, "")
		go c.watch(2 * lab.PauseMax)
		state := p.AwaitSuccessor(sick).AwaitPartition(s.T, p.Topic, 0, func(p bt.Partition) bool { return p.Leader != sick.ID })
		time.Sleep(lab.BeyondSession)
		named := sick.Metadata(s.T, p.Topic.Name).Topics[0].Partitions[0]
		bt.Require(s.T, "the leader in Metadata", named.Leader, state.Leader)
		bt.Require(s.T, "the leader epoch in Metadata", named.LeaderEpoch, state.LeaderEpoch)
		time.Sleep(lab.PauseMax)
		thaw()
		p.AwaitEverywhere("first")
	})
}
