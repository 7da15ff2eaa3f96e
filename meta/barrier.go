package meta

import (
	"context"

	"go.etcd.io/raft/v3"
)

// barrier is a pending call of Barrier.
type barrier struct {
	ctx     context.Context
	passed  chan struct{}
	askedIn uint64 // Term in which the leader was last asked.
	askedAt int64  // Tick at which that leader was first asked.
	retryAt int64  // Tick at which to ask again.
	index   uint64 // Index that must be applied; 0 until the leader has answered.
}

// Barrier makes a following read linearizable. It returns once a quorum has confirmed the leader after the call began and this
// node has applied everything committed by then. It writes nothing, and waits for a leader until ctx is done.
func (n *Node) Barrier(ctx context.Context) error {
	b := &barrier{ctx: ctx, passed: make(chan struct{})}
	if err := n.post(ctx, func(l *loop) { l.barriers[l.nextID()] = b }); err != nil {
		return err
	}
	_, err := receive(ctx, n, b.passed)
	return err
}

// advanceBarriers releases the barriers whose index has been applied, and sends a ReadIndex request for those that have no
// index yet.
func (l *loop) advanceBarriers() {
	if len(l.barriers) == 0 {
		return
	}
	status := l.raft.BasicStatus()
	for id, b := range l.barriers {
		switch {
		case b.ctx.Err() != nil:
			delete(l.barriers, id)
		case b.index != 0 && b.index <= l.applied:
			delete(l.barriers, id)
			close(b.passed)
		case b.index == 0 && status.Lead != raft.None && (b.askedIn != status.GetTerm() || b.retryAt <= l.ticks):
			if b.askedIn != status.GetTerm() {
				b.askedAt = l.ticks
			}
			b.askedIn, b.retryAt = status.GetTerm(), l.ticks+retryTicks
			if !l.unsureOfCommit() {
				l.raft.ReadIndex(appendWords(nil, id))
			}
		}
	}
}

// barrierOverdue reports whether the leader of a term has left a barrier unanswered for slowLeaderTicks.
func (l *loop) barrierOverdue(term uint64) bool {
	for _, b := range l.barriers {
		if b.index == 0 && b.askedIn == term && l.ticks-b.askedAt >= slowLeaderTicks {
			return true
		}
	}
	return false
}

// unsureOfCommit works around a gap in the Raft library: a single voter answers ReadIndex before it has committed an entry of
// its term.
func (l *loop) unsureOfCommit() bool { return l.soleVoter() && !l.leading() }

func (l *loop) confirmBarriers(states []raft.ReadState) {
	for _, s := range states {
		var id uint64
		cutWords(s.RequestCtx, &id)
		if b := l.barriers[id]; b != nil && b.index == 0 {
			b.index = s.Index
		}
	}
}
