package meta

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// A forwarded proposal is tagged with a term, and only that term's leader appends it, at most once. It can therefore be retried
// freely within the term, and it is known to be lost if an entry of a later term is applied first.

// retryTicks is how long to wait before a request to the leader is retried.
const retryTicks = 3

// origin records which proposals the leader has appended for one forwarding process, so that retries are deduplicated.
type origin struct {
	floor    uint64 // The process no longer waits for IDs below this one.
	appended map[uint64]struct{}
}

// take accepts p and the proposals queued behind it, up to the limits of one round. It only numbers and queues them; submit sends them.
func (l *loop) take(p *proposal) {
	bytes := 0
	for count := 1; ; count++ {
		p.id = l.nextID()
		l.waiting[p.id] = p
		l.unsent = append(l.unsent, p)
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

// submit appends or forwards the unsent proposals, if there is a leader to accept them.
//
// On a leader, Step appends immediately and in the current term. The term checked here is therefore the term of the entry, and
// no other node ever sees a command from an outdated term.
func (l *loop) submit() {
	if len(l.unsent) == 0 {
		return
	}
	status := l.raft.BasicStatus()
	leading := l.leading()

	for _, p := range l.unsent {
		// A fenced proposal comes from ProposeIn. It is never forwarded, and fails unless this node leads in its term.
		outdated := p.fenced && (!leading || p.term != status.GetTerm())
		if outdated && l.waiting[p.id] != nil {
			l.answer(p, answer{err: errNotLeaderIn(p.term)})
		}
	}
	l.unsent = slices.DeleteFunc(l.unsent, func(p *proposal) bool { return l.waiting[p.id] == nil })
	if len(l.unsent) == 0 || status.Lead == raft.None || status.LeadTransferee != raft.None {
		return
	}

	if status.Lead != l.self() {
		l.forward(l.unsent)
	} else {
		entries := make([]*raftpb.Entry, len(l.unsent))
		for i, p := range l.unsent {
			data := make([]byte, 0, payloadHeaderBytes+len(p.command))
			entries[i] = &raftpb.Entry{Data: appendPayload(data, p.machine, p.id, p.command)}
		}
		err := l.raft.Step(&raftpb.Message{Type: raftpb.MsgProp.Enum(), From: new(l.self()), Entries: entries})
		if err != nil {
			return // The proposals stay unsent.
		}
	}

	for _, p := range l.unsent {
		p.sentIn = status.GetTerm()
	}
	l.unsent = slices.Delete(l.unsent, 0, len(l.unsent))
}

// forward sends proposals to the leader. Each names the lowest ID that still waits, so that the leader can forget earlier ones.
func (l *loop) forward(proposals []*proposal) {
	status := l.raft.BasicStatus()
	floor := l.lastID
	for id := range l.waiting {
		floor = min(floor, id)
	}

	for _, p := range proposals {
		p.retryAt = l.ticks + retryTicks + int64(len(p.command)>>19) // A command gets one more tick for each 512 KiB.
		message := appendWords([]byte{kindForward}, status.GetTerm(), l.session, floor)
		message = appendPayload(message, p.machine, p.id, p.command)
		l.send(status.Lead, message)
	}
	l.node.metrics.Forwarded.Add(int64(len(proposals)))
}

// retryProposals drops proposals whose caller has given up, and forwards again those that may have been lost. Those of an earlier
// term are left to resubmitBefore.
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

// resubmitBefore requeues the pending proposals that were sent in an earlier term, which are now known to be lost.
func (l *loop) resubmitBefore(term uint64) {
	for _, p := range l.waiting {
		if p.sentIn != 0 && p.sentIn < term {
			p.sentIn = 0
			l.unsent = append(l.unsent, p)
		}
	}
	slices.SortFunc(l.unsent, func(a, b *proposal) int { return cmp.Compare(a.id, b.id) })
}

// parseForward returns the event that appends a forwarded proposal. The event silently drops a duplicate, and a proposal that this
// node cannot append in its term. The sender gets no reply: it retries until it applies the entry.
func parseForward(from uint64, body []byte) (func(*loop), error) {
	var term, session, floor uint64
	payload, _ := cutWords(body, &term, &session, &floor) // parsePayload reports a short message.
	machine, id, _, err := parsePayload(payload)

	return func(l *loop) {
		status := l.raft.BasicStatus()
		isLeader := status.RaftState == raft.StateLeader && status.GetTerm() == term
		if !isLeader || l.roster.find(from) == nil || l.node.options.Machines[machine] == nil {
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

		if _, repeated := o.appended[id]; repeated || id < o.floor {
			return
		}
		if err := l.raft.Propose(payload); err == nil {
			o.appended[id] = struct{}{}
		}
	}, err
}
