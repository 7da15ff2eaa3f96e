package group

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/engine/model"
)

func (g *shareGroup) noteEntry(c *Coordinator, topic model.TopicID, partition int32) {
	if g.entries[topic] == nil {
		g.entries[topic] = map[int32]bool{}
	}
	if !g.entries[topic][partition] {
		g.entries[topic][partition] = true
		c.metadataBytes += shareEntryBytes
	}
}

func (g *shareGroup) forgetEntries(c *Coordinator, topic model.TopicID) {
	c.metadataBytes -= shareEntryBytes * len(g.entries[topic])
	delete(g.entries, topic)
}

func (g *shareGroup) putEntry(c *Coordinator, topic model.TopicID, partition int32, entry SharePartition) {
	entry.Since = c.now.Unix
	g.noteEntry(c, topic, partition)
	c.emit(&g.written, Change{kind: kindPutShare, Group: g.group, Topic: topic, Partition: partition, Share: entry})
}

// ShareStart is a start offset that an operator sets, of a partition that exists.
type ShareStart struct {
	Topic     model.TopicID
	Partition int32
	Offset    int64
}

// AlterShareOffsets sets start offsets of a share group without members, which it makes if the id is unused. What the group had
// delivered in those partitions is forgotten.
func (c *Coordinator) AlterShareOffsets(now Now, id string, starts []ShareStart, done func(error)) {
	c.onEmptyShare(now, id, done, func(g *shareGroup) (*shareGroup, error) {
		if g == nil && c.groups[id] != nil {
			return nil, c.notFound(id, TypeShare)
		}
		fresh := 0
		for _, s := range starts {
			if g == nil || !g.entries[s.Topic][s.Partition] {
				fresh++
			}
		}
		if err := c.admit(id, false, fresh == 0 || c.metadataBytes+shareEntryBytes*fresh <= metadataBytesMax); err != nil {
			return nil, err
		}
		if g == nil {
			g = c.createShare(id)
		}
		for _, s := range starts {
			if _, exists := c.o.Topics.TopicByID(s.Topic); exists { // else its deletion has passed, and nothing would remove the entry
				g.putEntry(c, s.Topic, s.Partition, SharePartition{Start: s.Offset, Altered: true})
			}
		}
		return g, nil
	})
}

// DeleteShareOffsets has a share group without members forget topics. done gets the error of all, or whether it knew each.
func (c *Coordinator) DeleteShareOffsets(now Now, id string, topics []model.TopicID, done func(err error, known []bool)) {
	known := make([]bool, len(topics))
	c.onEmptyShare(now, id, func(err error) { done(err, known) }, func(g *shareGroup) (*shareGroup, error) {
		if g == nil {
			return nil, c.notFound(id, TypeShare)
		}
		for i, topic := range topics {
			if known[i] = g.entries[topic] != nil; known[i] {
				g.forgetEntries(c, topic)
				c.emit(&g.written, Change{kind: kindDeleteShares, Group: id, Topic: topic})
			}
		}
		return g, nil
	})
}

// onEmptyShare runs an operator's change unless the share group has members, and calls done once it is kept. change is given nil
// if there is no such group, and returns the one that it changed.
func (c *Coordinator) onEmptyShare(now Now, id string, done func(error), change func(*shareGroup) (*shareGroup, error)) {
	c.now = now
	done = once(done)
	lost := func() { done(notCoordinator()) }
	defer c.contain(id, lost)
	g, err := c.share(id), error(nil)
	switch {
	case strings.TrimSpace(id) == "": // no member could join it
		err = refusalOf(kerr.InvalidGroupID, "GroupId can't be empty.")
	case g != nil && !g.IsEmpty():
		err = refusalOf(kerr.NonEmptyGroup, "The group is not empty.")
	default:
		g, err = change(g)
	}
	if err != nil {
		done(err)
		return
	}
	c.settle(&g.written, func() { done(nil) }, lost)
}
