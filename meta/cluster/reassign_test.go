package cluster

import (
	"fmt"
	"testing"

	"millrace/engine/model"
)

func reassignment(to ...int32) ReassignPartitions {
	return ReassignPartitions{Reassignments: []Reassignment{{testShard, to}}}
}

func TestN45InvalidReassignments(t *testing.T) {
	m := withPartition(t, 1, 1, 2)
	m.do(reassignment(1, 9), ErrInvalidAssignment)
	m.do(reassignment(3, 3), ErrInvalidAssignment)
	m.do(reassignment(), ErrNoReassignment)
	unknown := model.ShardID{Topic: testShard.Topic, Partition: 1}
	m.do(ReassignPartitions{Reassignments: []Reassignment{{unknown, []int32{1}}}}, ErrUnknownTopic)
	m.do(ReassignPartitions{Reassignments: reassignment(1, 2, 3).Reassignments, KeepFactor: true}, ErrInvalidReplicationFactor)
	m.expect("leader 1 epoch 0 of [1 2] ISR [1 2] ELR []")
}

func TestN47RemovedReplicaEndsTheEpoch(t *testing.T) {
	m := withPartition(t, 1, 1, 2)
	m.do(reassignment(1, 3), OK)
	m.expect("leader 1 epoch 0 of [1 3 2] ISR [1 2] ELR []")
	m.do(m.alterISR(1, 3), OK)
	m.expect("leader 1 epoch 1 of [1 3] ISR [1 3] ELR []")

	m.do(reassignment(3), OK) // The leader is removed only by a handover.
	m.expect("leader 1 epoch 1 of [3 1] ISR [3 1] ELR []")
	m.do(m.alterISR(m.partition().Successor(m.Image(), 1)), OK)
	m.expect("leader 3 epoch 2 of [3] ISR [3] ELR []")
}

func TestCancelRestoresTheReplicasOfAnOfflinePartition(t *testing.T) {
	m := withPartition(t, 1, 1, 2)
	m.do(reassignment(3, 2), OK)
	m.do(reassignment(4, 2), OK)
	m.fence(1, 2)
	m.do(reassignment(), OK)
	m.expect("leader -1 epoch 2 of [1 2] ISR [] ELR [2 1]")
}

func TestCancelKeepsTheLongestLog(t *testing.T) {
	m := withPartition(t, 1, 1)
	m.do(reassignment(2, 3), OK)
	m.do(m.alterISR(1, 2), OK)
	m.restart(1, false)
	m.do(reassignment(), OK)
	m.restart(2, false)
	m.expect("leader -1 epoch 2 of [1 2 3] ISR [] ELR []")
}

func TestRateLastsAsLongAsItsReassignment(t *testing.T) {
	m := evenMembers(t, []string{"", "", ""})
	mustCreate(t, m.Client, NewTopic{Name: "t", ID: testShard.Topic, Partitions: -1, ReplicationFactor: -1, Assignments: [][]int32{{1}}})
	f := func(c Command, want int64) {
		t.Helper()
		m.do(c, OK)
		if err := m.machine.Restore(appendImage(nil, m.Image())); err != nil || m.partition().MoveRate() != want {
			t.Fatalf("after %+v: rate %d, %v; want %d", c, m.partition().MoveRate(), err, want)
		}
	}
	at := func(rate int64, to ...int32) Command {
		return ReassignPartitions{Reassignments: reassignment(to...).Reassignments, Rate: rate}
	}
	f(at(5, 1, 2), 5)
	f(at(0, 1, 2), 5)
	f(at(7, 1, 2), 7)
	f(m.alterISR(1, 2), 0)
	f(at(0, 1, 2, 3), 0)
	f(at(5, 1, 2, 3), 5)
	f(reassignment(), 0)

	if got := fmt.Sprintf("%x", ReassignPartitions{KeepFactor: true, Rate: 5}.AppendCommand(nil)); got != "23010a0001" {
		t.Errorf("the command is stored as %s", got)
	}
}

func TestReassignmentGivesUpNoInSyncReplicaForOneThatIsDown(t *testing.T) {
	m := evenMembers(t, []string{"", "", "", ""})
	mustCreate(t, m.Client, NewTopic{Name: "t", ID: testShard.Topic, Partitions: -1, ReplicationFactor: -1, Assignments: [][]int32{{1, 2, 3}}})
	m.fence(2)
	m.do(reassignment(1, 2), OK)
	m.expect("leader 1 epoch 0 of [1 2 3] ISR [1 3] ELR []")

	m.do(reassignment(1, 2, 4), OK) // This keeps two in sync, so it need not wait for node 2.
	m.do(m.alterISR(1, 4), OK)
	m.expect("leader 1 epoch 1 of [1 2 4] ISR [1 4] ELR []")
}
