package replica

import (
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/meta/cluster"
)

// The rules in this file take a sick replica out of the ISR long before replica.lag.time.max.ms. They act only on a contrast
// between replicas, so that nothing moves when all are slow, and they always leave spareMin replicas and min.insync.replicas.

// spareMin is the fewest in-sync replicas that must remain when a sick one leaves.
const spareMin = 2

// Stall is the delay from which a disk, a link or a follower counts as stalled. Zero switches the rules off.
type Stall time.Duration

// Slow returns the delay from which something is no better alternative to what has stalled.
func (s Stall) Slow() time.Duration { return time.Duration(s) / 3 }

// Probation returns how long something must not have been slow in order to count as healthy.
func (s Stall) Probation() time.Duration { return 3 * time.Duration(s) }

// delay returns how long a follower has held up the high watermark, or would have if there had been an append.
func (f *Progress) delay(now time.Duration) time.Duration {
	return now - min(f.CaughtUp, f.connectedAt)
}

// noteDelay starts a follower's probation anew for as long as it is slow.
func (l *Leader) noteDelay(f *Progress, now time.Duration) {
	if f.Connected {
		f.connectedAt = now
	}
	if f.delay(now) > l.stall.Slow() {
		f.healthyFrom = now + l.stall.Probation()
	}
}

// stalled reports whether an in-sync follower has held up the high watermark for longer than Stall.
func (l *Leader) stalled(f *Progress, now time.Duration) bool {
	return l.stall > 0 && f.delay(now) > time.Duration(l.stall) && slices.Contains(l.state.ISR, f.NodeID)
}

// oddOneOut reports whether an in-sync follower has stalled while enough others keep up. A follower keeps up if it has not been
// slow for a whole Stall.Probation.
func (l *Leader) oddOneOut(f *Progress, now time.Duration) bool {
	if !l.stalled(f, now) {
		return false
	}
	if l.slowDisk { //rule: a slow leader ejects nobody; off: false
		return false
	}

	healthy := 1 // The leader itself.
	for _, other := range l.followers {
		keptUp := now >= other.healthyFrom //rule: others must have kept up; off: other != f
		if keptUp && slices.Contains(l.state.ISR, other.NodeID) {
			healthy++
		}
	}
	return healthy >= max(spareMin, l.minISR.Of(&l.state)) //rule: an ejection leaves enough replicas; off: true
}

// onProbation reports whether a follower that had stalled must first show that it keeps up. That is waived if it is needed.
func (l *Leader) onProbation(f *Progress, now time.Duration) bool {
	return f.Ejected && now < f.healthyFrom &&
		len(l.state.ISR) >= max(spareMin, l.minISR.Of(&l.state)) //rule: no probation for a needed follower; off: true
}

// reviewEjection forgets an ejection that was refused or is over. A broker that was fenced has failed in another way, and may
// return at once.
func (l *Leader) reviewEjection(image *cluster.Image, f *Progress) {
	inSync := l.proposed == nil && slices.Contains(l.state.ISR, f.NodeID)
	f.Ejected = f.Ejected && !inSync && image.Live(f.NodeID)
}

// AllStalled reports whether all of several in-sync followers have stalled. The leader's own link may then be at fault.
func (l *Leader) AllStalled(now time.Duration) bool {
	stalled := 0
	for _, f := range l.followers {
		if l.stalled(f, now) {
			stalled++
		}
	}
	return stalled >= spareMin && stalled == len(l.state.ISR)-1
}

// HeldUp reports whether an in-sync follower is slow, and may soon count as stalled.
func (l *Leader) HeldUp(now time.Duration) bool {
	return l.stall > 0 && slices.ContainsFunc(l.followers, func(f *Progress) bool {
		//rule: a slow follower holds up its leader; off: false
		return f.delay(now) > l.stall.Slow() && slices.Contains(l.state.ISR, f.NodeID)
	})
}

// SetSlowDisk tells the leader whether its own disk is slow. Its followers then get few records, so one may only seem to keep up.
func (l *Leader) SetSlowDisk(slow bool) { l.slowDisk = slow }

// Yield tells a sick leader which brokers are healthy, so that it hands over and leaves the ISR if they suffice. nil ends that.
func (l *Leader) Yield(healthy []int32) { l.handover.healthy = healthy }

// Withdrawal returns the change by which a sick replica leaves the ISR, or nil if it is not in it or cannot be spared. A leader
// must use Yield instead, which drains first.
func Withdrawal(image *cluster.Image, id model.ShardID, self int32, healthy []int32) *cluster.ISRChange {
	topic, state := image.Partition(id)
	if state == nil {
		return nil
	}
	leader := heir(state, image.MinISR(topic), self, healthy)
	if leader == cluster.NoLeader {
		return nil
	}
	return &cluster.ISRChange{ID: id, PartitionEpoch: state.PartitionEpoch, Remove: []int32{self}, Leader: leader}
}

// heir returns who leads once a sick replica has left the ISR, or NoLeader if it has to stay.
func heir(state *cluster.Partition, minISR cluster.MinISR, sick int32, healthy []int32) int32 {
	var others []int32
	for _, id := range healthy {
		inSync := slices.Contains(state.ISR, id) //rule: heirs are in sync; off: true
		if id != sick && inSync {
			others = append(others, id)
		}
	}

	tooFew := len(others) < max(spareMin, minISR.Of(state)) //rule: a withdrawal leaves enough replicas; off: len(others) == 0
	if tooFew || !slices.Contains(state.ISR, sick) {
		return cluster.NoLeader
	}
	if state.Leader != sick {
		return state.Leader
	}

	// The order of the replicas spreads the partitions over the remaining brokers.
	first := slices.IndexFunc(state.ISR, func(id int32) bool { return slices.Contains(others, id) })
	return state.ISR[first]
}

// Spared reports whether self is outside a partition's ISR, and the ISR is large enough without it.
func Spared(image *cluster.Image, id model.ShardID, self int32) bool {
	topic, state := image.Partition(id)
	return state != nil && !slices.Contains(state.ISR, self) && len(state.ISR) >= max(spareMin, image.MinISR(topic).Of(state))
}
