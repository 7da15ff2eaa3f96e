//go:build sim

package scenario

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

// moveTo begins a reassignment of partition 0. The first of the replicas must be running.
func (s *simulation) moveTo(topic bt.Topic, replicas ...*bt.Node) {
	req := checker.Reassignment([]*checker.Workload{{Topic: topic, Replicas: [][]int32{idsOf(replicas)}}}, slices.Clone)
	s.Await("the reassignment is accepted", func() bool {
		return lab.Reassigned(replicas[0].Request(s.T, req, 0).(*kmsg.AlterPartitionAssignmentsResponse))
	})
}

func TestReassignmentKeepsTheOldReplicaUntilTheNewOneIsInSync(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		leader, old, added := s.Nodes[0], s.Nodes[1], s.Nodes[2]
		p := lab.Partition{Lab: s.Lab, Topic: s.NewTopic(s.T, lab.WithMinISR(1), []int32{leader.ID, old.ID})}
		p.Write(leader, "first")

		added.Stop(s.T)
		s.moveTo(p.Topic, leader, added)
		time.Sleep(lab.BeyondSession)
		bt.RequireSlice(s.T, "the ISR while the new replica is down", leader.AwaitPartition(s.T, p.Topic, 0, nil).ISR, []int32{1, 2})

		added.Restart(s.T)
		moved := leader.AwaitPartition(s.T, p.Topic, 0, func(p bt.Partition) bool { return len(p.Replicas) == 2 })
		bt.RequireSlice(s.T, "the ISR after the move", moved.ISR, []int32{1, 3})
	})
}
