package reconcile

import "fmt"

// State is where a member is on its way to its target assignment.
type State uint8

// The states. Their numbers stand in the durable form.
const (
	Stable     State = iota // has its assignment of its epoch
	Unrevoked               // must give up partitions first
	Unreleased              // waits for partitions that others give up
	Unknown                 // written by a version that knows more states
)

// String returns the state's name.
func (s State) String() string {
	return [...]string{"Stable", "UnrevokedPartitions", "UnreleasedPartitions", "Unknown"}[min(s, Unknown)]
}

// The member epochs that are no numbers of an assignment.
const (
	EpochJoin        int32 = 0
	EpochLeave       int32 = -1
	EpochLeaveStatic int32 = -2
)

// Progress is how far a member is with its assignment.
type Progress[K comparable] struct {
	Epoch         int32 // EpochLeaveStatic: a static member that is away
	PreviousEpoch int32
	State         State
	Assigned      Owned[K] // what it may use
	Pending       Owned[K] // what it was told to revoke; still its own
}

// Equal says whether both are the same.
func (p *Progress[K]) Equal(o *Progress[K]) bool {
	return p.Epoch == o.Epoch && p.PreviousEpoch == o.PreviousEpoch && p.State == o.State && p.Assigned.Equal(o.Assigned) && p.Pending.Equal(o.Pending)
}

// Held is what the member owns, with what it has yet to revoke.
func (p *Progress[K]) Held() Owned[K] {
	o := Owned[K]{}
	p.Assigned.All(o.Put)
	p.Pending.All(o.Put)
	return o
}

// Reconciled says whether the member has what the target assignment of that epoch gives it.
func (p *Progress[K]) Reconciled(epoch int32) bool { return p.State == Stable && p.Epoch == epoch }

// Target is where one member is to go.
type Target[K comparable] struct {
	Partitions map[K][]int32
	// Taken says whether another member keeps this one from being given the partition. What the member itself has yet to
	// revoke does not: it is asked for nothing before it has given that up.
	Taken func(key K, partition int32) bool
}

// Step returns the member's next step towards its target. moves is false, and target is not called, while the member has
// reached the target of that epoch or still holds what it must revoke.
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
		// Where the state was entered for a changed subscription, there may be no newer target yet.
		epoch = min(p.Epoch+1, targetEpoch)
	case Unknown:
		epoch = targetEpoch
	}
	return p.towards(target(), targetEpoch, epoch, owned), true
}

// towards compares what the member has with its target. epoch is the one that it is in while it gives up partitions.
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

// KeepValid keeps the epoch valid that a member sent with the request that takes it from before to p. A member that missed the
// last reply may miss this one too, and knows no other.
func (p *Progress[K]) KeepValid(sent int32, before *Progress[K]) {
	if sent != EpochJoin && sent == before.PreviousEpoch {
		p.PreviousEpoch = sent
	}
}

// CheckEpoch says why a member must be fenced that is not where the group knows it to be. The previous epoch is good where
// the reply with the new one may have been lost. Unlike in Apache Kafka, the member may then still own what that reply
// revoked: fencing it would make it drop its partitions without a commit.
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
