package cluster

import (
	"slices"

	"millrace/engine/model"
)

// NoLeader is the Leader of a partition that is offline.
const NoLeader int32 = -1

// Partition is one partition of a topic. Its slices may be shared and are never changed.
type Partition struct {
	Leader         int32
	LeaderEpoch    int32
	PartitionEpoch int32 // rises with every change
	Pinned         bool  // An operator has chosen the replicas, so self-healing replaces only one that cannot follow.
	Replicas       []int32
	ISR            []int32 // Never contains a fenced broker.

	transition *transition // nil in the steady state
}

// transition is the state that a partition has only during a failure, a reassignment or a preferred leader election.
type transition struct {
	elr       []int32 // see ELR
	lastKnown []int32 // see LastKnownELR
	from, to  []int32 // the replicas before and after a reassignment
	rate      int64   // see MoveRate
	automatic bool    // see Automatic
	prefer    bool    // leadership is to move to the first replica
}

func (t *transition) empty() bool {
	return len(t.elr) == 0 && len(t.lastKnown) == 0 && len(t.to) == 0 && !t.prefer
}

// pending returns a copy of the partition's transition, which is the zero value in the steady state.
func (p *Partition) pending() transition {
	if p.transition == nil {
		return transition{}
	}
	return *p.transition
}

// ELR returns the eligible leader replicas (KIP-966). They left an ISR that was then below min.insync.replicas, so the high
// watermark has not moved since, and they still have every committed record.
func (p *Partition) ELR() []int32 { return p.pending().elr }

// LastKnownELR returns the replicas that were eligible until they came back without evidence of an intact log.
func (p *Partition) LastKnownELR() []int32 { return p.pending().lastKnown }

// Eligible reports whether a broker is in the ISR or the ELR.
func (p *Partition) Eligible(id int32) bool {
	return slices.Contains(p.ISR, id) || slices.Contains(p.ELR(), id)
}

// OtherEligible reports whether a broker other than the given one is in the ISR or the ELR.
func (p *Partition) OtherEligible(id int32) bool {
	return slices.ContainsFunc(p.Replicas, func(other int32) bool { return other != id && p.Eligible(other) })
}

// Reassigning reports whether a reassignment is under way.
func (p *Partition) Reassigning() bool { return p.pending().to != nil }

// Target returns the replicas that the partition has once no reassignment is under way.
func (p *Partition) Target() []int32 {
	if p.Reassigning() {
		return p.transition.to
	}
	return p.Replicas
}

// MoveRate returns the bytes per second to which the reassignment limits its Incoming replicas, or 0 if it sets no limit.
func (p *Partition) MoveRate() int64 { return p.pending().rate }

// Automatic reports whether self-healing has begun the reassignment in progress.
func (p *Partition) Automatic() bool { return p.pending().automatic }

// Adding returns the replicas that a reassignment adds.
func (p *Partition) Adding() []int32 { return without(p.pending().to, p.pending().from...) }

// Incoming reports whether a replica was added by the current reassignment, even if a later target has dropped it again.
func (p *Partition) Incoming(id int32) bool {
	return p.Reassigning() && !slices.Contains(p.transition.from, id)
}

// Removing returns the replicas that a reassignment removes.
func (p *Partition) Removing() []int32 {
	if !p.Reassigning() {
		return nil
	}
	return without(p.Replicas, p.transition.to...)
}

// ReplicationFactor returns the number of replicas, not counting those that a reassignment is still adding.
func (p *Partition) ReplicationFactor() int {
	if p.Reassigning() {
		return len(p.transition.from)
	}
	return len(p.Replicas)
}

// UnderMinISR reports whether the ISR is too small, in which case acks=all is refused and the high watermark does not advance.
func (p *Partition) UnderMinISR(minISR MinISR) bool {
	return len(p.ISR) < min(minISR.Of(p), p.ReplicationFactor())
}

// Successor returns the in-sync replica to which the leader should hand over with AlterISR, or NoLeader. Planned leader changes
// go through the leader, since only it can ensure that no acks=1 record is lost.
func (p *Partition) Successor(image *Image, minISR MinISR) int32 {
	if p.pending().prefer {
		return p.Replicas[0]
	}
	if p.Leader != NoLeader && p.targetReady(image.Level, minISR) { // Only the leader's own removal is left to do.
		return image.leaderAmong(within(p.Target(), p.ISR))
	}
	if image.InMaintenance(p.Leader) {
		if heir := image.leaderAmong(p.ISR); !image.InMaintenance(heir) {
			return heir
		}
	}
	return NoLeader
}

// Partition returns a partition and its topic, or nils.
func (i *Image) Partition(id model.ShardID) (*Topic, *Partition) {
	if t := i.TopicByID(id.Topic); t != nil && t.Partition(id.Partition) != nil {
		return t, t.Partition(id.Partition)
	}
	return nil, nil
}

// without returns the members of list that are not among ids.
func without(list []int32, ids ...int32) []int32 {
	return filter(list, func(id int32) bool { return !slices.Contains(ids, id) })
}

// within returns the members of list that are among ids.
func within(list, ids []int32) []int32 {
	return filter(list, func(id int32) bool { return slices.Contains(ids, id) })
}

// union returns a, followed by the members of b that a lacks. It never writes to the array of a, which images may share.
func union(a, b []int32) []int32 { return append(slices.Clip(a), without(b, a...)...) }

// filter returns the elements for which keep is true. If that is all of them, it returns list itself.
func filter(list []int32, keep func(int32) bool) (kept []int32) {
	if !slices.ContainsFunc(list, func(id int32) bool { return !keep(id) }) {
		return list
	}

	for _, id := range list {
		if keep(id) {
			kept = append(kept, id)
		}
	}
	return kept
}
