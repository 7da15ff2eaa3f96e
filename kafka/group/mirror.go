package group

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/engine/model"
)

// mirroredExpiry is the Expires of an offset that was copied from a mirror's source. Like -1 it leaves the expiry to the broker.
const mirroredExpiry = -2

// mirroredAgeMax is the age at which a copied offset is rewritten even if unchanged, so that it does not expire while its group
// is active on the source.
const mirroredAgeMax = 10 * time.Minute

// Mirrored reports whether the offset was copied from a mirror's source, rather than committed here.
func (o Offset) Mirrored() bool { return o.Expires == mirroredExpiry }

// committedHere reports whether the group has committed or staged an offset for the partition in this cluster. A copied offset
// never replaces such an offset.
func (g *stored) committedHere(p Place) bool {
	if o, ok := g.offsets.get(p.Topic, p.Partition); ok && !o.Mirrored() {
		return true
	}
	return g.stagedIn(p) != nil
}

// MirrorOffsets stores a group's offsets from a mirror's source, for the partitions in which it has committed none here. done
// runs once they are durable. It gets an error if the budget had no room for some of them.
func (c *Coordinator) MirrorOffsets(now Now, group string, offsets []CommitOffset, done func(error)) {
	c.now = now
	growth := 0
	for i := range offsets {
		growth += c.offsetGrowth(group, &offsets[i])
	}
	if growth > 0 {
		if full := c.makeRoom(applicant{group: group}, usage{kept: growth}); full != nil {
			offsets = slices.DeleteFunc(slices.Clone(offsets), func(o CommitOffset) bool { return c.offsetGrowth(group, &o) > 0 })
			stored := done
			done = func(err error) { stored(cmp.Or(err, full)) }
		}
	}
	var changes []Change
	for _, o := range offsets {
		old, ok := c.store.Offset(group, o.Topic, o.Partition)
		same := old.Offset == o.Offset && old.Metadata == o.Metadata && now.Unix-old.Committed < mirroredAgeMax.Milliseconds()
		if !ok || old.Mirrored() && !same {
			changes = append(changes, Change{kind: kindPutOffset, Group: group, Topic: o.Topic, TopicName: o.Name, Partition: o.Partition,
				Offset: Offset{Offset: o.Offset, LeaderEpoch: -1, Metadata: o.Metadata, Committed: now.Unix, Expires: mirroredExpiry}})
		}
	}
	c.putFromOutside(now, group, changes, done)
}

// LowerOffsets lowers each offset of a group that is beyond its partition's end, as given by ends, to that end.
func (c *Coordinator) LowerOffsets(now Now, group string, ends map[model.TopicID][]int64, done func(error)) {
	var changes []Change
	for _, o := range c.store.Offsets(group) {
		if end := ends[o.Topic]; int(o.Partition) < len(end) && o.Offset.Offset > end[o.Partition] {
			o.Offset.Offset, o.LeaderEpoch = end[o.Partition], -1
			changes = append(changes, Change{
				kind: kindPutOffset, Group: group, Topic: o.Topic, TopicName: o.Name, Partition: o.Partition, Offset: o.Offset,
			})
		}
	}
	c.putFromOutside(now, group, changes, done)
}

// putFromOutside emits offsets even if the group has members, because those may be consuming other topics.
func (c *Coordinator) putFromOutside(now Now, group string, changes []Change, done func(error)) {
	c.now = now
	done = once(done)
	lost := func() { done(kerr.NotCoordinator) }
	defer c.contain(group, lost)
	if len(changes) == 0 {
		done(nil)
		return
	}
	w, err := c.committer(&Commit{Group: group, Generation: -1})
	if errors.Is(err, kerr.UnknownMemberID) {
		w = &written{group: group}
	} else if err != nil {
		done(err)
		return
	}
	for _, change := range changes {
		c.emit(w, change)
	}
	c.whenGroupApplied(w, func() { done(nil) }, lost)
}
