package meta

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// request is a query or membership change that only the leader can handle. Beside ID, one field is set. All requests are
// idempotent: the leader proposes a change without waiting for it, and replies Done to the retry that finds it applied.
type request struct {
	ID     uint64
	Quorum bool
	Admit  *Admission
	Update *Member
	Remove *int32 // a node id

	PassVote *uint64 // a member id
}

type reply struct {
	ID      uint64
	Done    bool // If false, the caller must retry.
	Refusal string
	Quorum  Quorum
	Member  Member
}

// call is one attempt at a request.
type call struct {
	ctx   context.Context
	reply chan reply
}

const (
	callTimeout = 500 * time.Millisecond
	callPause   = 10 * time.Millisecond
)

// ask retries a request until the leader has carried it out or refused it. It gives up when ctx ends, or this node stops or is removed.
func (n *Node) ask(ctx context.Context, r request) (reply, error) {
	for {
		got := n.attempt(ctx, r)
		switch {
		case got.Refusal != "":
			return reply{}, fmt.Errorf("%w: %s", ErrRefused, got.Refusal)
		case got.Done:
			return got, nil
		}

		_, err := receive(ctx, n, time.After(callPause))
		select {
		case <-n.removed:
			err = ErrRemoved
		default:
		}
		if err != nil {
			return reply{}, err
		}
	}
}

// attempt sends a request once. It returns the zero reply if none comes within callTimeout.
func (n *Node) attempt(ctx context.Context, r request) (got reply) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	c := &call{ctx: ctx, reply: make(chan reply, 1)}
	if err := n.post(ctx, func(l *loop) { l.startCall(c, r) }); err == nil {
		got, _ = receive(ctx, n, c.reply)
	}
	return got
}

// startCall sends a request to the leader, or answers it here if no other node leads.
func (l *loop) startCall(c *call, r request) {
	lead := l.raft.BasicStatus().Lead
	switch {
	case lead != raft.None && lead != l.self():
		r.ID = l.nextID()
		l.calls[r.ID] = c
		l.sendJSON(lead, kindRequest, r)
	case r.Quorum: // This node's own view is the answer, even if it does not lead.
		c.reply <- reply{Done: true, Quorum: l.quorum()}
	default:
		c.reply <- l.handle(&r)
	}
}

func (l *loop) finishCall(r reply) {
	if c := l.calls[r.ID]; c != nil {
		delete(l.calls, r.ID)
		c.reply <- r
	}
}

// handle is the leader's side of a request.
func (l *loop) handle(r *request) (got reply) {
	switch {
	case !l.leading(): // The caller retries.
	case r.Quorum:
		got = reply{Done: true, Quorum: l.quorum()}
	case r.Remove != nil:
		got = l.remove(*r.Remove)
	case !l.clustered():
		got.Refusal = "this broker runs alone; start it with --cluster"
	case r.Admit != nil:
		got = l.admit(r.Admit)
	case r.Update != nil:
		got = l.update(*r.Update)
	case r.PassVote != nil:
		got = l.passVote(*r.PassVote)
	default:
		got.Refusal = "the leader does not know this request; upgrade it"
	}
	got.ID = r.ID
	return got
}

// quorum returns this node's view of the group. Only a leader knows how far the other members' logs match.
func (l *loop) quorum() Quorum {
	status := l.raft.Status()
	q := Quorum{Leader: -1, Term: status.GetTerm(), Commit: status.GetCommit()}
	for _, m := range l.node.Members() {
		p := MemberProgress{Member: m, Match: status.Progress[m.ID].Match, Silent: -1}
		if m.ID == l.self() {
			p.Match = l.lastIndex()
			p.Silent = 0
		} else if at, ok := l.heard[m.ID]; ok {
			p.Silent = time.Since(at)
		}
		if m.ID == status.Lead {
			q.Leader = m.NodeID
		}
		q.Members = append(q.Members, p)
	}
	return q
}

// admit proposes a new member as a learner. Its node id must be free, or that of the member which it replaces. The reply is not
// Done until a retry finds the member in the roster.
func (l *loop) admit(a *Admission) reply {
	m := a.Member
	next := l.roster.clone()
	if s := next.find(m.ID); s != nil {
		return reply{Done: true, Member: s.Member}
	}
	if _, former := next.Former[m.ID]; former || m.ID == raft.None || raft.IsLocalMsgTarget(m.ID) {
		return reply{Refusal: fmt.Sprintf("member id %x cannot be used; start the node again", m.ID)}
	}

	if m.NodeID < 0 {
		m.NodeID = next.freeNodeID(a.Prefer, a.Avoid)
	} else if old := next.findNode(m.NodeID); old != nil {
		if old.ID != a.Replaces || old.ID == l.self() {
			return reply{Refusal: fmt.Sprintf("node.id %d belongs to the node at %s; set another node.id, or none", m.NodeID, old.Address)}
		}
		// adjustMembers removes the replaced member later.
		old.Leaving = true
		old.Replaced = true
	}

	next.Members = append(next.Members, seat{Member: m})
	l.changeMembers(next, confChange(raftpb.ConfChangeAddLearnerNode, m.ID))
	return reply{}
}

// update proposes a member's new address, rack and wanted voters. The reply is not Done until a retry finds them in the roster.
func (l *loop) update(m Member) reply {
	next := l.roster.clone()
	s := next.find(m.ID)
	m.Voter = false // Only Raft's configuration records who votes.
	if s == nil || s.NodeID != m.NodeID {
		return reply{Refusal: fmt.Sprintf("node %d is not a member", m.NodeID)}
	}
	if s.Member == m {
		return reply{Done: true}
	}

	s.Member = m
	l.changeMembers(next, confChange(raftpb.ConfChangeUpdateNode, m.ID))
	return reply{}
}

// remove marks a member as leaving; adjustMembers does the rest. The reply is Done once the node has left the roster.
func (l *loop) remove(nodeID int32) reply {
	next := l.roster.clone()
	s := next.findNode(nodeID)
	staysRunning := func(c candidate) bool { return c.NodeID != nodeID && !c.Leaving && c.alive }

	switch {
	case s == nil && nodeID != l.node.NodeID():
		return reply{Done: true}
	case !slices.ContainsFunc(l.candidates(), staysRunning):
		return reply{Refusal: fmt.Sprintf("node %d is the last running member; start or add another node first", nodeID)}
	case !s.Leaving:
		s.Leaving = true
		next.Founding = false
		l.changeMembers(next, confChange(raftpb.ConfChangeUpdateNode, s.ID))
	}
	return reply{}
}
