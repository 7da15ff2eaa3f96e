package meta

import (
	"context"
	"fmt"
	"time"
)

// Member is a node's place in the Raft group. A node whose cluster state was wiped keeps its node id but becomes a new member.
type Member struct {
	ID      uint64 // Raft's id
	NodeID  int32
	Address string // of the peer port; empty for a broker alone
	Rack    string
	Voter   bool // false: a learner
}

// Quorum describes the Raft group.
type Quorum struct {
	Leader  int32 // node id; -1 if none is known
	Term    uint64
	Commit  uint64
	Members []MemberProgress // by node id
}

// MemberProgress is how far a member's log reaches.
type MemberProgress struct {
	Member
	Match  uint64        // last index known to be in its log; 0 if unknown
	Silent time.Duration // since its last message; negative if none has arrived
}

// Members returns the members, ordered by node id. The slice must not be changed.
func (n *Node) Members() []Member {
	return []Member{{ID: raftID(n.NodeID()), NodeID: n.NodeID(), Voter: true}}
}

// Leading reports whether this node leads and has applied the first entry of its term.
func (n *Node) Leading() (term uint64, ok bool) { return n.Term(), n.IsLeader() }

// LeadershipChanged returns a channel that is closed at the next change of Leader or Leading. Take it before looking at them.
func (n *Node) LeadershipChanged() <-chan struct{} {
	if n.Failed() != nil {
		return nil
	}
	return n.failed
}

// Barrier returns when a quorum has confirmed the leader after the call, and everything committed by then is applied here.
func (n *Node) Barrier(context.Context) error { return n.ended() }

// Quorum returns the leader's view of the group or, without a leader, what this node knows.
func (n *Node) Quorum(context.Context) (Quorum, error) {
	applied := uint64(n.metrics.Applied.Load())
	return Quorum{Leader: n.NodeID(), Term: n.Term(), Commit: applied, Members: []MemberProgress{{Member: n.Members()[0], Match: applied}}}, n.ended()
}

// TransferLeadership hands the leadership to another voter. It does nothing on a follower or on the only voter.
func (n *Node) TransferLeadership(context.Context) error { return nil }

// RemoveMember takes a node out of the group for good. It does nothing for a node that is not a member.
func (n *Node) RemoveMember(_ context.Context, nodeID int32) error {
	if nodeID == n.NodeID() {
		return fmt.Errorf("node %d is the last member and cannot be removed", nodeID)
	}
	return nil
}
