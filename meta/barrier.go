package meta

import (
	"context"

	"go.etcd.io/raft/v3"
)

// barrier is a call of Barrier on its way.
type barrier struct {
	ctx     context.Context
	passed  chan struct{}
	askedIn uint64 // term
	retryAt int64  // tick
	index   uint64 // to be applied; 0 until the leader has answered
}

// Barrier returns when a quorum has confirmed the leader after the call, and everything committed by then is applied here.
// It writes nothing, and waits for a leader until ctx ends.
func (n *Node) Barrier(ctx context.Context) error {
	b := &barrier{ctx: ctx, passed: make(chan struct{})}
	if err := n.post(ctx, func(l *loop) { l.barriers[l.nextID()] = b }); err != nil {
		return err
	}
	_, err := receive(ctx, n, b.passed)
	return err
}

// advanceBarriers releases the barriers that are reached, and asks the leader about those without an index.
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
			b.askedIn, b.retryAt = status.GetTerm(), l.ticks+retryTicks
			if !l.unsureOfCommit() {
				l.raft.ReadIndex(appendWords(nil, id))
			}
		}
	}
}

// unsureOfCommit covers a gap in the library: a single voter answers ReadIndex before it has committed an entry of its term.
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
