package cluster

import (
	"fmt"
	"slices"

	"millrace/engine/model"
)

// draft is a mutable copy of a partition while a command changes it. The command edits the ISR, ELR or replicas, and settle
// then derives the consequences, including a leader election. Every node computes the same leaders, so fencing a broker needs
// only a few bytes of log.
type draft struct {
	Partition // Its transition is private to the draft and never nil.
	id        model.ShardID
	image     *Image
	minISR    int
	newEpoch  bool // raise the leader epoch even if the leader stays
	touched   bool // raise the partition epoch even if nothing changes
}

// setISR replaces the ISR. Replicas that leave it move to the ELR, and stay there until settle finds that the high watermark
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
	d.ISR, d.transition.elr = without(d.ISR, id), without(d.transition.elr, id)
}

// elect picks the first in-sync replica, or else the first live eligible one. If there is neither, the controller must compare
// logs (see ElectLeaders), unless the partition has only one replica. A broker in maintenance is the last choice.
func (d *draft) elect() {
	candidates := within(d.Replicas, d.ISR)
	if len(candidates) == 0 {
		only := len(d.Replicas) == 1 && len(d.transition.lastKnown) == 1 //rule: only eligible leaders; off: true
		candidates = filter(d.Replicas, func(id int32) bool {
			return d.image.Live(id) && //rule: only live leaders; off: true
				(d.Eligible(id) || only)
		})
	}
	d.Leader = NoLeader
	if len(candidates) > 0 {
		d.Leader = d.image.leaderAmong(candidates)
		d.setISR(union(d.ISR, []int32{d.Leader}))
	}
}

func (d *draft) settle() {
	d.finishReassignment()
	if !slices.Contains(d.ISR, d.Leader) {
		d.elect()
		d.finishReassignment()
	}
	if !d.UnderMinISR(d.minISR) {
		d.transition.elr = nil //rule: ELR ends at min.insync
	}
	if preferred := d.Replicas[0]; preferred == d.Leader || !slices.Contains(d.ISR, preferred) || d.image.InMaintenance(preferred) {
		d.transition.prefer = false
	}
	d.ISR = within(d.Replicas, d.ISR)
}

func (d *draft) equal(p *Partition) bool {
	a, b := d.transition, p.pending()
	if d.Pinned != p.Pinned || a.automatic != b.automatic {
		return false
	}
	return equalPartitions(&d.Partition, p) && a.prefer == b.prefer && a.rate == b.rate && slices.Equal(a.elr, b.elr) &&
		slices.Equal(a.lastKnown, b.lastKnown) && slices.Equal(a.from, b.from) && slices.Equal(a.to, b.to)
}

// edit applies change to a draft of one partition and stores the result. change must leave the draft unmodified if it refuses.
func (t *transaction) edit(id model.ShardID, change func(*draft) Outcome) Outcome {
	topic, old := t.next.Partition(id)
	if old == nil {
		return Outcome{ErrUnknownTopic, fmt.Sprintf("there is no partition %d of the topic with id %s", id.Partition, id.Topic)}
	}
	pending := old.pending()
	d := &draft{Partition: *old, id: id, image: &t.next, minISR: t.next.MinISR(topic)}
	d.transition = &pending
	outcome := change(d)
	d.settle()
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

// editAll applies change to every partition that matches, and settles it.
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

// settleAll settles the partitions again after a change that settle depends on, such as a broker becoming live or a new
// min.insync.replicas.
func (t *transaction) settleAll() {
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
