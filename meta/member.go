package meta

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Member describes a node in the Raft group. A node whose cluster state was wiped keeps its node ID but becomes a new member.
type Member struct {
	ID      uint64 `json:"id"` // Raft's id
	NodeID  int32  `json:"node_id"`
	Address string `json:"address"` // The peer address; empty for a standalone broker.
	Rack    string `json:"rack,omitempty"`
	Voter   bool   `json:"voter,omitempty"` // False for a learner.
	// VotersWanted is the node's millrace.meta.voters. The highest value among the members applies.
	VotersWanted int `json:"voters_wanted"`
}

// Quorum describes the Raft group.
type Quorum struct {
	Leader  int32 // node id; -1 if none is known
	Term    uint64
	Commit  uint64
	Members []MemberProgress // Sorted by node ID.
}

// MemberProgress describes how far a member has replicated the log.
type MemberProgress struct {
	Member
	Match  uint64        // last index known to be in its log; 0 if unknown
	Silent time.Duration // Time since its last message; negative if none has arrived.
}

// Membership is an immutable view of the members, as of the last entry that this node applied.
type Membership struct {
	Members  []Member // Sorted by node ID; empty until a new member has its first snapshot.
	Former   []uint64 // ids of members that were removed or replaced
	Founding bool     // the cluster was founded for three voters and has not had them yet
	Settled  bool     // no change of voters is in progress or needed

	joint   bool // The voters are changing, and the old ones still count.
	changed chan struct{}
}

// Changed returns a channel that is closed when there is a newer view.
func (m *Membership) Changed() <-chan struct{} { return m.changed }

// Membership returns the newest view. It does not block.
func (n *Node) Membership() *Membership { return n.members.Load() }

// Members returns the members, ordered by node id. The slice must not be changed.
func (n *Node) Members() []Member { return n.Membership().Members }

// Quorum returns the leader's view of the group or, without a leader, what this node knows.
func (n *Node) Quorum(ctx context.Context) (Quorum, error) {
	r, err := n.ask(ctx, request{Quorum: true})
	return r.Quorum, err
}

// LastQuorum returns the members without their progress, and no leader unless this node is the only member. Unlike Quorum it does
// not wait for the Raft loop, which stands still while the disk hangs.
func (n *Node) LastQuorum() Quorum {
	q := Quorum{Leader: -1, Term: n.term.Load(), Commit: uint64(n.metrics.Applied.Load())}
	for _, m := range n.Members() {
		q.Members = append(q.Members, MemberProgress{Member: m, Silent: -1})
	}
	if len(q.Members) == 1 {
		q.Leader = q.Members[0].NodeID
	}
	return q
}

// Admission is a node's request to join the cluster.
type Admission struct {
	Member   Member  // Has a new random ID. A negative NodeID lets the cluster choose.
	Prefer   int32   // the node id to choose if it was never used
	Avoid    []int32 // node ids not to choose
	Replaces uint64  // The member that currently has this node ID, which the caller found to be down.
}

// Admit adds a learner and returns it with its node ID. It is idempotent. ErrRefused means that the node ID is taken.
func (n *Node) Admit(ctx context.Context, a Admission) (Member, error) {
	r, err := n.ask(ctx, request{Admit: &a})
	return r.Member, err
}

// UpdateMember records a member's address, rack and wanted voters.
func (n *Node) UpdateMember(ctx context.Context, m Member) error {
	_, err := n.ask(ctx, request{Update: &m})
	return err
}

// RemoveMember permanently removes a node from the group. A learner replaces a removed voter; if there is none, the voters
// shrink from three to one, or from five to three. A removal that has begun continues after ctx is done. RemoveMember does
// nothing for a node that is not a member, and returns ErrRefused for the last running member.
func (n *Node) RemoveMember(ctx context.Context, nodeID int32) error {
	_, err := n.ask(ctx, request{Remove: &nodeID})
	own := nodeID == n.NodeID()
	switch {
	case own && (err == nil || errors.Is(err, ErrRemoved)):
		n.Dismiss()
		return nil
	case err != nil:
		return fmt.Errorf("remove node %d from the Raft group: %w", nodeID, err)
	}
	return n.Barrier(ctx)
}

// Removed returns a channel that is closed when this node learns that it is no longer a member.
func (n *Node) Removed() <-chan struct{} { return n.removed }

// Dismiss notifies the node that it is no longer a member. Its own log may never receive the entry that says so.
func (n *Node) Dismiss() { n.removeOnce.Do(func() { close(n.removed) }) }
