package meta

import (
	"context"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// barrier is a pending call of Barrier.
type barrier struct {
	ctx     context.Context
	passed  chan struct{}
	askedIn uint64 // Term in which the leader was last asked.
	askedAt int64  // Tick at which that leader was first asked.
	retryAt int64  // Tick at which to ask again.
	index   uint64 // Index that must be applied; 0 until the leader has answered.

	shared    bool              // see SharedBarrier
	answering []*raftpb.Message // The learners' requests that this barrier of the leader stands for.
}

// Barrier makes a following read linearizable. It returns once a quorum has confirmed the leader after the call began and this
// node has applied everything committed by then. It writes nothing, and waits for a leader until ctx is done.
func (n *Node) Barrier(ctx context.Context) error { return n.pass(ctx, false) }

// SharedBarrier is like Barrier, but on a learner may take a tick longer. The leader asks the voters once for all shared barriers
// of a tick, so the voters' load does not grow with the number of learners.
func (n *Node) SharedBarrier(ctx context.Context) error { return n.pass(ctx, true) }

func (n *Node) pass(ctx context.Context, shared bool) error {
	b := &barrier{ctx: ctx, passed: make(chan struct{}), shared: shared}
	if err := n.post(ctx, func(l *loop) { l.barriers[l.nextID()] = b }); err != nil {
		return err
	}
	_, err := receive(ctx, n, b.passed)
	return err
}

// advanceBarriers releases the barriers whose index has been applied, and sends a ReadIndex request for those that have no
// index yet. It repeats the request in a new term or after retryTicks, and drops the barriers whose callers have given up.
func (l *loop) advanceBarriers() {
	if len(l.barriers) == 0 {
		return
	}

	status := l.raft.BasicStatus()
	for id, b := range l.barriers {
		newTerm := b.askedIn != status.GetTerm()
		switch {
		case b.ctx.Err() != nil:
			delete(l.barriers, id)
		case b.index != 0 && b.index <= l.applied:
			delete(l.barriers, id)
			close(b.passed)
		case b.index == 0 && status.Lead != raft.None && (newTerm || b.retryAt <= l.ticks):
			if newTerm {
				b.askedAt = l.ticks
			}
			b.askedIn = status.GetTerm()
			b.retryAt = l.ticks + retryTicks
			if !l.unsureOfCommit() {
				l.raft.ReadIndex(b.requestContext(id))
			}
		}
	}
}

// requestContext marks a shared barrier with a byte after its id.
func (b *barrier) requestContext(id uint64) []byte {
	if b.shared {
		return append(appendWords(nil, id), 1)
	}
	return appendWords(nil, id)
}

// deferRead keeps a learner's ReadIndex request for the next shared barrier if the request allows that, and reports whether it did.
// The first such request schedules that barrier, a tick later.
func (l *loop) deferRead(m *raftpb.Message) bool {
	var id uint64
	sharedMark, _ := cutWords(m.Entries[0].GetData(), &id)
	if len(sharedMark) == 0 || !l.leading() || !slices.Contains(l.conf.Learners, m.GetFrom()) {
		return false
	}

	n := l.node
	o := l.inOffice()
	if o.deferred == nil {
		time.AfterFunc(n.options.Cluster.Tick, func() { _ = n.post(context.Background(), (*loop).beginSharedBarrier) })
	}
	o.deferred = append(o.deferred, m)
	return true
}

// beginSharedBarrier starts one barrier for the deferred requests. It begins after all of them have arrived, so its index is
// recent enough for each.
func (l *loop) beginSharedBarrier() {
	l.barriers[l.nextID()] = &barrier{ctx: context.Background(), passed: make(chan struct{}), answering: l.office.deferred}
	l.office.deferred = nil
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

// confirmBarriers gives barriers the indexes that a quorum has confirmed, and passes those on to the learners that share them.
// advanceBarriers releases a barrier once its index is applied.
func (l *loop) confirmBarriers(states []raft.ReadState) {
	for _, s := range states {
		var id uint64
		cutWords(s.RequestCtx, &id)
		b := l.barriers[id]
		if b == nil || b.index != 0 {
			continue
		}

		b.index = s.Index
		for _, m := range b.answering {
			l.sendRaft([]*raftpb.Message{
				{Type: raftpb.MsgReadIndexResp.Enum(), To: m.From, From: new(l.self()), Index: new(s.Index), Entries: m.Entries},
			})
		}
	}
}
