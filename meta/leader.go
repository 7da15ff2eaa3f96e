package meta

import (
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// leadership is this node's knowledge of who the leader is.
type leadership struct {
	known     bool
	leader    int32
	leadingIn uint64 // the term, if this node leads and has applied an entry of it
}

// view is a published leadership, with a channel that is closed when it is replaced.
type view struct {
	leadership
	changed chan struct{}
}

// succession remembers the last two leaders. A leader that stops hands over first and is recorded as stopped afterwards, so only
// then does a change turn out to be planned.
type succession struct{ current, previous leadership }

// office is the state that a leader keeps for the duration of its term.
type office struct {
	term     uint64
	origins  map[uint64]*origin   // Keyed by the forwarding process's session.
	since    map[uint64]time.Time // When this leader began to expect messages from each member.
	mark     uint64               // Applied index at the last tick; a member that has it is caught up.
	changing bool                 // A membership change is in the log but not yet applied.
	ticked   bool                 // The current round includes a tick.
	heir     uint64               // The target of the last leadership transfer.
	deferred []*raftpb.Message    // The learners' requests that wait for the next shared barrier.
}

// Leader returns the node id of the leader; ok is false while none is known.
func (n *Node) Leader() (id int32, ok bool) {
	v := n.view.Load()
	return v.leader, v.known
}

// Leading reports whether this node leads and has applied the first entry of its term. Once false, it stays false for that term.
func (n *Node) Leading() (term uint64, ok bool) {
	term = n.view.Load().leadingIn
	return term, term != 0
}

// IsLeader is Leading without the term.
func (n *Node) IsLeader() bool { return n.view.Load().leadingIn != 0 }

// LeadershipChanged returns a channel that is closed at the next change of Leader or Leading. Call it before calling those, so
// that no change is missed.
func (n *Node) LeadershipChanged() <-chan struct{} { return n.view.Load().changed }

// publish sets what Leader and Leading return. A node that has failed or resigned names no leader. Any goroutine may call it. A
// change wakes those who wait on LeadershipChanged.
func (n *Node) publish(now leadership) {
	n.viewMu.Lock()
	defer n.viewMu.Unlock()

	failed := n.Failed() != nil
	resigned := now.leadingIn != 0 && now.leadingIn == n.resigned.Load()
	if failed || resigned {
		now = leadership{}
	}
	old := n.view.Load()
	if old.leadership == now {
		return
	}

	n.view.Store(&view{leadership: now, changed: make(chan struct{})})
	close(old.changed)
	if now.known && (!old.known || old.leader != now.leader) {
		n.metrics.LeaderChanges.Add(1)
		if n.options.Cluster != nil {
			n.options.Logger.Info("raft leader elected", "leader", now.leader, "term", n.metrics.Term.Load())
		}
	}
}

// publishLeader publishes the leadership as Raft has it now.
func (l *loop) publishLeader() {
	status := l.raft.BasicStatus()
	l.node.metrics.Term.Store(int64(status.GetTerm()))
	l.node.metrics.Commit.Store(int64(status.GetCommit()))

	var now leadership
	for _, m := range l.node.Members() {
		if m.ID == status.Lead {
			now.known = true
			now.leader = m.NodeID
		}
	}
	if status.RaftState == raft.StateLeader && l.appliedTerm == status.GetTerm() {
		now.leadingIn = l.appliedTerm
	}

	l.node.publish(now)
	l.countHandover(now)
}

// countHandover counts a change of the leader as planned, once the previous leader is known to have stopped cleanly.
func (l *loop) countHandover(now leadership) {
	s := &l.succession
	if now.known && (!s.current.known || s.current.leader != now.leader) {
		s.previous, s.current = s.current, now
	}
	if s.previous.known && l.node.stopped(s.previous.leader) {
		s.previous = leadership{}
		l.node.metrics.LeaderHandovers.Add(1)
	}
}

// leading reports whether this node leads, has applied an entry of its term, and has not resigned.
func (l *loop) leading() bool {
	status := l.raft.BasicStatus()
	return status.RaftState == raft.StateLeader && l.appliedTerm == status.GetTerm() && l.appliedTerm != l.node.resigned.Load()
}

// inOffice returns the leader's state for the current term, and resets it if the term has changed.
func (l *loop) inOffice() *office {
	if status := l.raft.BasicStatus(); l.office.term != status.GetTerm() {
		l.office = office{term: status.GetTerm(), origins: map[uint64]*origin{}, since: map[uint64]time.Time{}, mark: l.applied}
	}
	return &l.office
}

// govern does the leader's work for one tick.
func (l *loop) govern() {
	o := l.inOffice()
	o.ticked = true
	if l.node.resigned.Load() == o.term {
		l.enterTerm(o.term + 1) // watchDisk has announced the resignation, but only the loop can tell Raft.
	} else if l.leading() {
		l.maintainGroup()
	}
	o.mark = l.applied
}

// maintainGroup hands the leadership over if this node should not keep it, and otherwise looks after the voters and the audits. It
// should not if it is being removed, or if its log cannot be written.
func (l *loop) maintainGroup() {
	if self := l.roster.find(l.self()); self != nil && self.Leaving {
		transferring := l.handOver()
		if transferring {
			return
		}
	}
	if l.ticks%(2*electionTicks) == 0 && l.node.Waiting() != nil {
		transferring := l.handOver()
		if transferring {
			l.node.options.Logger.Warn("raft leader transfers leadership: its log cannot be written", "err", l.node.Waiting())
			return
		}
	}

	if l.joint() && l.ticks%electionTicks == 0 {
		_ = l.raft.Propose(nil) // Raft retries leaving a joint configuration only when it applies an entry.
		return
	}
	l.adjustMembers()
	l.startAudit()
}

// enterTerm makes this node a follower in a later term. The library has no call for it, but any message of that term has the effect.
func (l *loop) enterTerm(term uint64) {
	_ = l.raft.Step(&raftpb.Message{Type: raftpb.MsgAppResp.Enum(), From: new(l.self()), Term: &term})
}

// watchDisk makes a leader resign if a write hangs long enough for the others to have elected a new leader. The caller must
// call the returned function when the write completes. It does nothing for a follower or an only voter.
func (l *loop) watchDisk() (end func() bool) {
	n := l.node
	term, leads := n.Leading()
	if !leads || !l.clustered() || l.soleVoter() {
		return func() bool { return false }
	}

	timer := time.AfterFunc(2*l.electionTimeout(), func() {
		n.resigned.Store(term)
		n.publish(leadership{})
		n.options.Logger.Warn("raft leader steps down: a write hangs; check the disk", "dir", n.options.Dir)
	})
	return timer.Stop
}
