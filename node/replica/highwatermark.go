package replica

import (
	"slices"

	"millrace/meta/cluster"
)

// UnderMinISR reports whether the high watermark is stalled for lack of in-sync replicas.
func (l *Leader) UnderMinISR() bool { return l.state.UnderMinISR(l.minISR) }

// Awaits reports whether the high watermark waits for a follower. A proposed member counts: it may be in the ISR, and be
// elected, before this leader hears of it.
func (l *Leader) Awaits(f *Progress) bool {
	proposed := l.proposed != nil && //rule: watermark waits for proposed members; off: false
		slices.ContainsFunc(l.proposed.Add, func(s cluster.Session) bool { return s.NodeID == f.NodeID })
	inSync := slices.Contains(l.state.ISR, f.NodeID) //rule: acks wait for the ISR; off: false
	return inSync || f.joining || proposed
}

// confirmed returns the lowest log end of the awaited followers.
func (l *Leader) confirmed() int64 {
	end := int64(unbounded)
	for _, f := range l.followers {
		if l.Awaits(f) {
			end = min(end, max(f.LogEnd, 0))
		}
	}
	return end
}

// limitWatermark tells the log how far its high watermark may advance.
func (l *Leader) limitWatermark() {
	if l.UnderMinISR() { //rule: the watermark stands below min.insync; off: false
		// The ELR stays eligible only because nothing is committed in this state.
		l.log.SetReplicatedEnd(0)
	} else {
		l.log.SetReplicatedEnd(l.confirmed())
	}
}
