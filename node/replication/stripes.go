package replication

import (
	"sync/atomic"
	"time"

	"millrace/node/replica"
)

// answerWork is the fixed cost of an answer with records, as the number of bytes that cost as much.
const answerWork = 4 << 10

// striping is how this follower spreads its partitions over the live links to one leader. A partition has one pull outstanding, and
// changes links only when it sends the next, so its records cannot be reordered.
type striping struct {
	count atomic.Int32 // a copy of rule.Count, for readers without the lock
	work  atomic.Int64 // the bytes received since the last sweep, plus answerWork for each answer

	// The replicator's lock guards these fields.
	rule       replica.Stripes
	next       int // numbers the leader's partitions, which spreads each topic evenly whichever of its partitions the leader has
	observedAt time.Duration
}

func (r *Replicator) stripingLocked(leader int32) *striping {
	s := r.stripings[leader]
	if s == nil {
		s = &striping{observedAt: r.now()}
		s.count.Store(1)
		r.stripings[leader] = s
	}
	return s
}

// stripeOf returns the link that is to carry a partition's next pull on its lane.
func (r *Replicator) stripeOf(p *partition, s *striping) int {
	switch p.lane {
	case liveLane:
		return p.ordinal % int(s.count.Load())
	case bulkLane: // Each link reads from the leader's disk by itself.
		return p.ordinal % r.stripesMax
	default: // The rate of a throttle is per link.
		return 0
	}
}

// restripe adapts the number of live links to each leader to their load.
func (r *Replicator) restripe() {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.now()
	for _, s := range r.stripings {
		elapsed := now - s.observedAt
		if elapsed < sweepEvery/2 { // A sweep that came early has too short a sample.
			continue
		}

		workPerSecond := float64(s.work.Swap(0)) / elapsed.Seconds()
		s.rule.Observe(now, workPerSecond/r.o.Thresholds.LinkBusy, r.stripesMax)
		s.count.Store(int32(s.rule.Count()))
		s.observedAt = now //path: replicate: several live links; if s.rule.Count() > 1
	}
}
