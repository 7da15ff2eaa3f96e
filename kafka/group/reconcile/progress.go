package reconcile

import "fmt"

// State is a member's reconciliation state.
type State uint8

// The states. Their values are stored and must not change.
const (
	Stable     State = iota // Holds the full assignment of its epoch.
	Unrevoked               // Must revoke partitions first.
	Unreleased              // Waits for other members to release partitions.
	Unknown                 // Written by a newer version with more states.
)

// String returns the state's name.
func (s State) String() string {
	return [...]string{"Stable", "UnrevokedPartitions", "UnreleasedPartitions", "Unknown"}[min(s, Unknown)]
}

// Member epochs with a special meaning.
const (
	EpochJoin        int32 = 0
	EpochLeave       int32 = -1
	EpochLeaveStatic int32 = -2
)

// Progress is a member's progress towards its target assignment.
type Progress[K comparable] struct {
	Epoch         int32 // EpochLeaveStatic for a static member that has left temporarily.
	PreviousEpoch int32
	State         State
	Assigned      Owned[K] // Partitions that it may use.
	Pending       Owned[K] // Partitions that it was told to revoke but still owns.
}

// Equal reports whether both are the same.
func (p *Progress[K]) Equal(o *Progress[K]) bool {
	return p.Epoch == o.Epoch && p.PreviousEpoch == o.PreviousEpoch && p.State == o.State &&
		p.Assigned.Equal(o.Assigned) && p.Pending.Equal(o.Pending)
}

// Held returns the partitions that the member owns, both assigned and pending revocation.
func (p *Progress[K]) Held() Owned[K] {
	o := Owned[K]{}
	p.Assigned.All(o.Put)
	p.Pending.All(o.Put)
	return o
}

// Reconciled reports whether the member has reached the target assignment of the given epoch.
func (p *Progress[K]) Reconciled(epoch int32) bool { return p.State == Stable && p.Epoch == epoch }

// Target is the target assignment of one member.
type Target[K comparable] struct {
	Partitions map[K][]int32
	// Taken reports whether another member's hold on the partition prevents assigning it to this one. The member's own pending
	// revocations do not count: Taken is not called until it has completed them.
	Taken func(key K, partition int32) bool
}

// Step returns the member's next step towards its target. moves is false, and target is not called, while the member has
// reached the target of that epoch or still holds what it must revoke.
//
// A member keeps its epoch through any number of revocations (KAFKA-19974). In a later epoch, a partition that it has yet to revoke
// may belong to another member, and one partition must not have two owners in one epoch.
func (p *Progress[K]) Step(targetEpoch int32, target func() Target[K], owned Reported[K]) (next Progress[K], moves bool) {
	epoch := p.Epoch
	switch p.State {
	case Stable:
		if p.Epoch == targetEpoch {
			return *p, false
		}
	case Unrevoked:
		if owned.MayHold(p.Pending) {
			return *p, false
		}
	case Unknown:
		epoch = targetEpoch
	}
	return p.towards(target(), targetEpoch, epoch, owned), true
}

// towards compares the member's assignment with its target and returns its next state. epoch is the member's epoch for as long
// as it revokes partitions.
func (p *Progress[K]) towards(target Target[K], targetEpoch, epoch int32, owned Reported[K]) Progress[K] {
	wanted, kept, pending, added := Owned[K]{}, Owned[K]{}, Owned[K]{}, Owned[K]{}
	state := Stable
	for key, partitions := range target.Partitions {
		for _, partition := range partitions {
			wanted.Put(key, partition, targetEpoch)
			if _, has := p.Assigned.Has(key, partition); has {
				continue
			}
			if target.Taken(key, partition) {
				state = Unreleased
			} else {
				added.Put(key, partition, targetEpoch)
			}
		}
	}
	p.Assigned.All(func(key K, partition, since int32) {
		if _, ok := wanted.Has(key, partition); ok {
			kept.Put(key, partition, since)
		} else {
			pending.Put(key, partition, since)
		}
	})
	if len(pending) > 0 && owned.MayHold(pending) {
		return Progress[K]{Epoch: epoch, PreviousEpoch: p.Epoch, State: Unrevoked, Assigned: kept, Pending: pending}
	}
	added.All(kept.Put)
	return Progress[K]{Epoch: targetEpoch, PreviousEpoch: p.Epoch, State: state, Assigned: kept, Pending: Owned[K]{}}
}

// KeepValid keeps sent, the epoch in the request that moves the member from before to p, valid as its previous epoch. A member
// that missed the last response may miss this one too, and would then send the same epoch again.
func (p *Progress[K]) KeepValid(sent int32, before *Progress[K]) {
	if sent != EpochJoin && sent == before.PreviousEpoch {
		p.PreviousEpoch = sent
	}
}

// CheckEpoch returns an error if the member must be fenced because its epoch is not the expected one. The previous epoch is
// accepted, because the response with the new one may have been lost. Unlike in Apache Kafka, the member may then still own
// partitions that the lost response revoked: fencing it would make it drop its partitions without committing.
func (p *Progress[K]) CheckEpoch(epoch int32, owned Reported[K]) error {
	relation := "smaller"
	switch {
	case epoch == EpochJoin || epoch == p.Epoch:
		return nil
	case epoch > p.Epoch:
		relation = "greater"
	case epoch == p.PreviousEpoch && owned.within(p.Held()):
		return nil
	}
	return fmt.Errorf("member has a %s member epoch (%d) than the one known by the group coordinator (%d)", relation, epoch, p.Epoch)
}

// Since returns the epoch since which the member holds a partition, assigned or pending revocation.
func (p *Progress[K]) Since(key K, partition int32) (epoch int32, ok bool) {
	epoch, ok = p.Assigned.Has(key, partition)
	if !ok {
		epoch, ok = p.Pending.Has(key, partition)
	}
	return epoch, ok
}
