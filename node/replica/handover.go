package replica

import (
	"time"

	"millrace/meta/cluster"
)

// HandoverWait bounds how long a planned move waits for the in-sync followers to reach the log end.
const HandoverWait = time.Second

// handover is a planned move of the leadership. The leader goes on taking appends, but neither acknowledges nor replicates
// those past the barrier. They fail when the new leader is known, so clients get its address with the error, and no record
// is lost or doubled whatever its acks.
type handover struct {
	stopping bool
	holding  bool
	began    time.Duration
	barrier  int64
}

// Stop prepares the leader for being fenced; see Drained.
func (l *Leader) Stop(now time.Duration) {
	l.handover.stopping = true
	l.reviewHandover(now)
}

// Drained reports whether the in-sync followers have all that was acknowledged, or were waited for long enough.
func (l *Leader) Drained() bool {
	h := &l.handover
	return h.holding && (h.barrier == unbounded || l.confirmed() >= h.barrier)
}

// ReadLimit returns the offset below which records go to followers.
func (l *Leader) ReadLimit() int64 {
	_, _, end := l.log.Offsets()
	if l.handover.holding {
		return min(end, l.handover.barrier)
	}
	return end
}

// reviewHandover returns who should lead now.
func (l *Leader) reviewHandover(now time.Duration) int32 {
	h, successor := &l.handover, l.state.Successor(l.minISR)
	// A higher min.insync.replicas can withdraw the successor without voiding the proposal that names it.
	proposed := l.proposed != nil && l.proposed.Leader != l.state.Leader
	if wanted := h.stopping || proposed || successor != cluster.NoLeader; wanted != h.holding {
		h.holding, h.began, h.barrier = wanted, now, l.log.HoldAcks(wanted)
	}
	if now-h.began > HandoverWait { // records flow again, in case Raft has no quorum
		h.barrier = unbounded
	}
	if successor != cluster.NoLeader && l.Drained() {
		return successor
	}
	return l.state.Leader
}
