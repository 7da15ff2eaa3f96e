package meta

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// A proposal is sent for one term, and only that term's leader appends it, at most once. So it can be repeated freely within the
// term, and it is certainly lost if an entry of a later term is applied first.

// retryTicks is how long a request to the leader waits before it is repeated.
const retryTicks = 3

// origin is what a leader has appended for one process.
type origin struct {
	floor    uint64 // that process waits for no lower id
	appended map[uint64]struct{}
}

// take accepts a proposal and those that are queued behind it, up to a round's limits.
func (l *loop) take(p *proposal) {
	for count, bytes := 1, 0; ; count++ {
		p.id = l.nextID()
		l.waiting[p.id], l.unsent = p, append(l.unsent, p)
		bytes += payloadHeaderBytes + len(p.command)
		if count == roundProposals || bytes >= roundBytes || len(l.node.proposals) == 0 {
			l.node.metrics.Proposals.Add(int64(count))
			l.node.metrics.ProposalsBytes.Add(int64(bytes))
			return
		}
		p = <-l.node.proposals
	}
}

func (l *loop) answer(p *proposal, a answer) {
	delete(l.waiting, p.id)
	p.answer <- a
}

func errNotLeaderIn(term uint64) error { return fmt.Errorf("%w in term %d", ErrNotLeader, term) }

// submit appends or forwards the unsent proposals, if there is a leader that takes them.
//
// A leader's Step appends at once and in the current term. Checking a proposal's term here therefore makes it the term of its
// entry, and no other node ever sees a late command.
func (l *loop) submit() {
	if len(l.unsent) == 0 {
		return
	}
	status, leading := l.raft.BasicStatus(), l.leading()
	l.unsent = slices.DeleteFunc(l.unsent, func(p *proposal) bool {
		if l.waiting[p.id] != nil && p.fenced && (!leading || p.term != status.GetTerm()) {
			l.answer(p, answer{err: errNotLeaderIn(p.term)})
		}
		return l.waiting[p.id] == nil
	})
	if len(l.unsent) == 0 || status.Lead == raft.None || status.LeadTransferee != raft.None {
		return
	}
	if status.Lead != l.self() {
		l.forward(l.unsent)
	} else {
		entries := make([]*raftpb.Entry, len(l.unsent))
		for i, p := range l.unsent {
			entries[i] = &raftpb.Entry{Data: appendPayload(make([]byte, 0, payloadHeaderBytes+len(p.command)), p.machine, p.id, p.command)}
		}
		if l.raft.Step(&raftpb.Message{Type: raftpb.MsgProp.Enum(), From: new(l.self()), Entries: entries}) != nil {
			return
		}
	}
	for _, p := range l.unsent {
		p.sentIn = status.GetTerm()
	}
	l.unsent = slices.Delete(l.unsent, 0, len(l.unsent))
}

func (l *loop) forward(proposals []*proposal) {
	status, floor := l.raft.BasicStatus(), l.lastID
	for id := range l.waiting {
		floor = min(floor, id)
	}
	for _, p := range proposals {
		p.retryAt = l.ticks + retryTicks + int64(len(p.command)>>19) // large commands take longer
		l.send(status.Lead, appendPayload(appendWords([]byte{kindForward}, status.GetTerm(), l.session, floor), p.machine, p.id, p.command))
	}
	l.node.metrics.Forwarded.Add(int64(len(proposals)))
}

// retryProposals forgets the proposals that nobody waits for, and repeats those that may have been dropped.
func (l *loop) retryProposals() {
	status := l.raft.BasicStatus()
	var due []*proposal
	for id, p := range l.waiting {
		if p.ctx.Err() != nil {
			delete(l.waiting, id)
		} else if p.sentIn == status.GetTerm() && p.retryAt <= l.ticks {
			due = append(due, p)
		}
	}
	if status.Lead != raft.None && status.Lead != l.self() {
		l.forward(due)
	}
}

// resubmitBefore queues the proposals again that were lost with the terms before the given one.
func (l *loop) resubmitBefore(term uint64) {
	for _, p := range l.waiting {
		if p.sentIn != 0 && p.sentIn < term {
			p.sentIn, l.unsent = 0, append(l.unsent, p)
		}
	}
	slices.SortFunc(l.unsent, func(a, b *proposal) int { return cmp.Compare(a.id, b.id) })
}

// parseForward returns the event that appends a forwarded proposal.
func parseForward(from uint64, body []byte) (func(*loop), error) {
	var term, session, floor uint64
	payload, _ := cutWords(body, &term, &session, &floor)
	machine, id, _, err := parsePayload(payload)
	return func(l *loop) {
		status := l.raft.BasicStatus()
		if status.RaftState != raft.StateLeader || status.GetTerm() != term || l.roster.find(from) == nil || l.node.options.Machines[machine] == nil {
			return
		}
		origins := l.inOffice().origins
		o := origins[session]
		if o == nil {
			o = &origin{appended: map[uint64]struct{}{}}
			origins[session] = o
		}
		if floor > o.floor {
			o.floor = floor
			maps.DeleteFunc(o.appended, func(id uint64, _ struct{}) bool { return id < floor })
		}
		if _, repeated := o.appended[id]; !repeated && id >= o.floor && l.raft.Propose(payload) == nil {
			o.appended[id] = struct{}{}
		}
	}, err
}
