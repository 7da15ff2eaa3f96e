package replica

import (
	"time"

	"millrace/meta/cluster"
)

// HandoverWait limits how long a planned leader change waits for the in-sync followers to reach the log end.
const HandoverWait = time.Second

// handover is a planned leader change. The leader keeps accepting appends, but neither acknowledges nor replicates those past
// the barrier. They fail once the new leader is known, so clients get its address with the error, and no record is lost or
// duplicated, whatever its acks setting.
type handover struct {
	stopping bool          // the broker is shutting down
	healthy  []int32       // the brokers to which a sick leader may hand over; see Yield
	holding  bool          // acknowledgements are held back
	began    time.Duration // when holding last changed
	barrier  int64         // the log end at began, or unbounded after HandoverWait
}

// Stop prepares the leader for being fenced; see Drained.
func (l *Leader) Stop(now time.Duration) {
	l.handover.stopping = true
	l.reviewHandover(now)
}

// Drained reports whether the in-sync followers have every acknowledged record, or the wait for them has timed out.
func (l *Leader) Drained() bool {
	h := &l.handover
	if !h.holding {
		return false
	}
	timedOut := h.barrier == unbounded
	return timedOut || l.confirmed() >= h.barrier //rule: handover drains; off: true
}

// Unconfirmed returns how many records an in-sync follower lacks, which it would discard as the next leader.
func (l *Leader) Unconfirmed() int64 { return max(l.ReadLimit()-l.confirmed(), 0) }

// ReadLimit returns the offset below which records go to followers.
func (l *Leader) ReadLimit() int64 {
	_, _, end := l.log.Offsets()
	if l.handover.holding {
		return min(end, l.handover.barrier)
	}
	return end
}

// reviewHandover starts or ends a handover as needed, and returns the broker that should lead now. That is this leader until a
// successor is wanted and Drained is true.
func (l *Leader) reviewHandover(now time.Duration) int32 {
	h := &l.handover
	// The cluster state names a successor for a preferred leader election, a reassignment or maintenance.
	successor := l.successor
	if f := l.Follower(successor); f != nil && now-f.CaughtUp > BacklogLag {
		// It would discard its whole backlog of acks=1 records.
		successor = cluster.NoLeader //rule: no handover to a follower that lags
	}
	if heir := l.heir(); heir != cluster.NoLeader {
		successor = heir
	}

	// A higher min.insync.replicas can withdraw the successor without invalidating the proposal that names it.
	proposed := l.proposed != nil && //rule: handover holds while proposed; off: false
		l.proposed.Leader != l.state.Leader
	wanted := h.stopping || proposed || successor != cluster.NoLeader
	if wanted != h.holding {
		h.holding = wanted
		h.began = now
		h.barrier = l.log.HoldAcks(wanted) //rule: handover holds acks; off: { h.barrier = l.log.HoldAcks(false) }
	}
	if now-h.began > HandoverWait {
		// Raft may have no quorum to change the leader, so replication resumes.
		h.barrier = unbounded
	}

	if successor != cluster.NoLeader && l.Drained() {
		return successor
	}
	return l.state.Leader
}

// heir returns the broker to which a sick leader hands over, or NoLeader.
func (l *Leader) heir() int32 { return heir(&l.state, l.minISR, l.state.Leader, l.handover.healthy) }
