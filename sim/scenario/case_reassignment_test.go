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

// One new replica in sync already gives as many copies as there were, so only the wait for all new replicas keeps the old one.
func TestReassignmentKeepsTheOldReplicaUntilAllNewOnesAreInSync(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		old, running, stopped := s.Nodes[0], s.Nodes[1], s.Nodes[2]
		p := lab.Partition{Lab: s.Lab, Topic: s.NewTopic(s.T, lab.WithMinISR(1), []int32{old.ID})}
		p.Write(old, "first")

		stopped.Stop(s.T)
		s.moveTo(p.Topic, running, stopped)
		time.Sleep(lab.BeyondSession)
		waiting := old.AwaitPartition(s.T, p.Topic, 0, nil)
		bt.RequireSlice(s.T, "the ISR while a new replica is down", slices.Sorted(slices.Values(waiting.ISR)), []int32{1, 2})

		stopped.Restart(s.T)
		moved := old.AwaitPartition(s.T, p.Topic, 0, func(p bt.Partition) bool { return len(p.Replicas) == 2 })
		bt.RequireSlice(s.T, "the ISR after the move", slices.Sorted(slices.Values(moved.ISR)), []int32{2, 3})
	})
}
