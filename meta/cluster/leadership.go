package cluster

import (
	"fmt"
	"slices"

	"millrace/engine/model"
)

// The invariants of a partition's leadership:
//
//   - The leader is in the ISR, and a fenced broker is in no ISR.
//   - The replicas in the ISR and in the ELR (see Partition.ELR) have every committed record, so any of them may lead.
//     The ELR is empty unless the ISR is below min.insync.replicas, because only then does the high watermark stand still.
//   - A replica that may have lost records is in neither. If it was eligible, it joins the last known ELR: the replicas that the
//     controller waits for before it compares logs.
//   - The leader epoch rises with each change of leader, which fences the previous leader.
//   - The partition epoch rises with each change, so that a proposal that was based on an older state is refused.

// draft is a mutable copy of a partition while a command changes it. The command edits the ISR, ELR or replicas, and normalize
// then derives the consequences, including a leader election. Every node computes the same leaders, so fencing a broker needs
// only a few bytes of log.
type draft struct {
	Partition // Its transition is private to the draft and never nil.
	id        model.ShardID
	image     *Image
	minISR    MinISR
	newEpoch  bool // raise the leader epoch even if the leader stays
	touched   bool // raise the partition epoch even if nothing changes
}

// setISR replaces the ISR. Replicas that leave it move to the ELR, and stay there until normalize finds that the high watermark
// can advance without them.
func (d *draft) setISR(isr []int32) {
	d.transition.elr = without(union(d.transition.elr, d.ISR), isr...) //rule: the ELR keeps complete replicas
	d.transition.lastKnown = without(d.transition.lastKnown, isr...)
	d.ISR = isr
}

// disqualify removes a replica that may have lost committed records from the ISR and the ELR.
func (d *draft) disqualify(id int32) {
	if d.Eligible(id) {
		d.transition.lastKnown = union(d.transition.lastKnown, []int32{id}) //rule: last known ELR
	}
	d.ISR = without(d.ISR, id)
	d.transition.elr = without(d.transition.elr, id)
}

// elect picks the first in-sync replica, or else the first live eligible one. If there is neither, the controller must compare
// logs (see ElectLeaders), unless the partition has only one replica. A broker in maintenance is the last choice. Without a
// candidate the partition has NoLeader.
func (d *draft) elect() {
	candidates := within(d.Replicas, d.ISR)
	if len(candidates) == 0 {
		nothingToCompare := len(d.Replicas) == 1 && len(d.transition.lastKnown) == 1 //rule: only eligible leaders; off: true
		candidates = filter(d.Replicas, func(id int32) bool {
			live := d.image.Live(id) //rule: only live leaders; off: true
			return live && (d.Eligible(id) || nothingToCompare)
		})
	}

	d.Leader = NoLeader
	if len(candidates) > 0 {
		d.Leader = d.image.leaderAmong(candidates)
		d.setISR(union(d.ISR, []int32{d.Leader}))
	}
}

// normalize restores the invariants after an edit. It also ends a reassignment that is complete, and a preferred leader election that
// is complete or has become impossible.
func (d *draft) normalize() {
	d.finishReassignment()
	if !slices.Contains(d.ISR, d.Leader) {
		d.elect()
		d.finishReassignment() // The election may have added a replica to the ISR.
	}

	if !d.UnderMinISR(d.minISR) {
		// The high watermark can advance again, so the replicas outside the ISR will miss committed records.
		d.transition.elr = nil //rule: ELR ends at min.insync
	}

	preferred := d.Replicas[0]
	if preferred == d.Leader || !slices.Contains(d.ISR, preferred) || d.image.InMaintenance(preferred) {
		d.transition.prefer = false
	}

	// The ISR is kept in the order of the replicas, which is their order of preference.
	d.ISR = within(d.Replicas, d.ISR)
}

func (d *draft) equal(p *Partition) bool {
	next, old := d.transition, p.pending()
	return equalPartitions(&d.Partition, p) &&
		d.Pinned == p.Pinned &&
		next.automatic == old.automatic &&
		next.prefer == old.prefer &&
		next.rate == old.rate &&
		slices.Equal(next.elr, old.elr) &&
		slices.Equal(next.lastKnown, old.lastKnown) &&
		slices.Equal(next.from, old.from) &&
		slices.Equal(next.to, old.to)
}

// edit applies change to a draft of one partition and stores the result. change must leave the draft unmodified if it refuses. The draft
// is normalized even then, which may elect a leader. edit raises the leader epoch for a new leader, and the partition epoch for any change.
func (t *transaction) edit(id model.ShardID, change func(*draft) Outcome) Outcome {
	topic, old := t.next.Partition(id)
	if old == nil {
		return Outcome{ErrUnknownTopic, fmt.Sprintf("there is no partition %d of the topic with id %s", id.Partition, id.Topic)}
	}

	pending := old.pending()
	d := &draft{Partition: *old, id: id, image: &t.next, minISR: t.next.MinISR(topic)}
	d.transition = &pending

	outcome := change(d)
	d.normalize()
	if d.newEpoch || d.Leader != old.Leader {
		d.LeaderEpoch++
	}
	if !d.touched && d.equal(old) {
		return outcome
	}

	d.PartitionEpoch++
	if pending.empty() {
		d.transition = nil
	}
	t.own(topic).Partitions[id.Partition] = d.Partition
	return outcome
}

// editAll applies change to every partition that matches, and normalizes it.
func (t *transaction) editAll(match func(*Partition) bool, change func(*draft)) {
	t.before.Topics(func(topic *Topic) bool {
		for i := range topic.Partitions {
			if match(&topic.Partitions[i]) {
				t.edit(model.ShardID{Topic: topic.ID, Partition: int32(i)}, func(d *draft) Outcome {
					change(d)
					return Outcome{}
				})
			}
		}
		return true
	})
}

// normalizeAll normalizes the partitions after a change that their state depends on, such as a broker becoming live or a new
// min.insync.replicas.
func (t *transaction) normalizeAll() {
	if t.next.clustered {
		t.editAll(func(p *Partition) bool { return p.transition != nil || p.Leader == NoLeader }, func(*draft) {})
	}
}

// own returns the transaction's private copy of a topic, whose partitions may be overwritten.
func (t *transaction) own(topic *Topic) *Topic {
	if t.owned[topic] {
		return topic
	}
	if t.owned == nil {
		t.owned = map[*Topic]bool{}
	}

	copied := *topic
	copied.Partitions = slices.Clone(topic.Partitions)
	t.owned[&copied] = true
	t.put(&copied)
	return &copied
}
