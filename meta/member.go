package meta

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Member is a node's place in the Raft group. A node whose cluster state was wiped keeps its node id but becomes a new member.
type Member struct {
	ID      uint64 `json:"id"` // Raft's id
	NodeID  int32  `json:"node_id"`
	Address string `json:"address"` // of the peer port; empty for a broker alone
	Rack    string `json:"rack,omitempty"`
	Voter   bool   `json:"voter,omitempty"` // false: a learner
	// VotersWanted is the node's setting; the highest among the members counts.
	VotersWanted int `json:"voters_wanted"`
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

// Membership is an immutable view of the members, as of what this node has applied.
type Membership struct {
	Members  []Member // by node id; empty until a new member has its first snapshot
	Former   []uint64 // ids of members that were removed or replaced
	Founding bool     // the cluster was founded for three voters and has not had them yet
	Settled  bool     // no change of voters is under way or due

	changed chan struct{}
}

// Changed is closed when there is a newer view.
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

// Admission asks for a place in the cluster.
type Admission struct {
	Member   Member  // with a new random ID; a negative NodeID lets the cluster choose
	Prefer   int32   // the node id to choose if it was never used
	Avoid    []int32 // node ids not to choose
	Replaces uint64  // the member that has this node id now, which the caller found to be gone
}

// Admit adds a learner and returns it with its node id. It may be repeated. ErrRefused says that the node id is taken.
func (n *Node) Admit(ctx context.Context, a Admission) (Member, error) {
	r, err := n.ask(ctx, request{Admit: &a})
	return r.Member, err
}

// UpdateMember records a member's address, rack and wanted voters.
func (n *Node) UpdateMember(ctx context.Context, m Member) error {
	_, err := n.ask(ctx, request{Update: &m})
	return err
}

// RemoveMember takes a node out of the group for good. A learner takes a voter's place; without one the voters go from three
// to one, or five to three. A removal that has begun goes on after ctx has ended. It does nothing for a node that is not a member,
// and returns ErrRefused for the last one.
func (n *Node) RemoveMember(ctx context.Context, nodeID int32) error {
	_, err := n.ask(ctx, request{Remove: &nodeID})
	switch own := nodeID == n.NodeID(); {
	case own && (err == nil || errors.Is(err, ErrRemoved)):
		n.Dismiss()
		return nil
	case err != nil:
		return fmt.Errorf("remove node %d from the Raft group: %w", nodeID, err)
	}
	return n.Barrier(ctx)
}

// Removed is closed when this node learns that it is no longer a member.
func (n *Node) Removed() <-chan struct{} { return n.removed }

// Dismiss tells the node that it is no longer a member, which its own log may never show.
func (n *Node) Dismiss() { n.removeOnce.Do(func() { close(n.removed) }) }
