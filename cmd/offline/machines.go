package offline

import (
	"millrace/kafka/group"
	"millrace/meta"
	"millrace/meta/cluster"
)

// These IDs name the state machines of the Raft group. They are stored in its log and must never change.
const (
	ClusterMachine uint8 = 1
	GroupMachine   uint8 = 2
)

// NewMachines returns an empty instance of each state machine of the Raft group.
func NewMachines() map[uint8]meta.Machine {
	return map[uint8]meta.Machine{ClusterMachine: cluster.NewMachine(), GroupMachine: group.NewStore()}
}
