package group

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/engine/model"
	"millrace/kafka/group/consumer"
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
	entry.Since = c.now.Earliest()
	g.noteEntry(c, topic, partition)
	c.emit(&g.written, Change{kind: kindPutShare, Group: g.group, Topic: topic, Partition: partition, Share: entry})
}

// startFunc returns the SharePartition.Start of a partition that is new to a group.
type startFunc func(t consumer.Topic, partition int32) int64

func fromFirstRecord(consumer.Topic, int32) int64 { return 0 }
func fromResetConfig(consumer.Topic, int32) int64 { return -1 }

// completeTopic makes the entries that a topic lacks. A group has all partitions of a topic or none, so one that is missing later
// was added since.
func (g *shareGroup) completeTopic(c *Coordinator, t consumer.Topic, start startFunc) {
	for p := int32(0); p < t.Partitions && len(g.entries[t.ID]) < int(t.Partitions); p++ {
		if !g.entries[t.ID][p] {
			g.putEntry(c, t.ID, p, SharePartition{Start: start(t, p)})
		}
	}
}

// followGrowth gives the group the partitions that were added to its topics. It does not wait for a member, so that their records
// count as lag while no worker runs.
func (g *shareGroup) followGrowth(c *Coordinator) {
	for _, id := range consumer.SortedIDs(g.entries) {
		if t, exists := c.o.Topics.TopicByID(id); exists {
			g.completeTopic(c, t, fromFirstRecord)
		}
	}
}

// ShareStart is a start offset that an operator sets, of a partition that exists.
type ShareStart struct {
	Topic     model.TopicID
	Partition int32
	Offset    int64
}

// AlterShareOffsets sets start offsets of a share group without members, which it makes if the id is unused. What the group had
// delivered in those partitions is forgotten. The other partitions of a topic that is new to it begin by share.auto.offset.reset.
func (c *Coordinator) AlterShareOffsets(now Now, id string, starts []ShareStart, done func(error)) {
	c.onEmptyShare(now, id, done, func(g *shareGroup) (*shareGroup, error) {
		if g == nil && c.groups[id] != nil {
			return nil, c.notFound(id, TypeShare)
		}
		fresh, newTopics := 0, map[model.TopicID]consumer.Topic{}
		for _, s := range starts {
			t, exists := c.o.Topics.TopicByID(s.Topic)
			if _, counted := newTopics[s.Topic]; exists && !counted && (g == nil || g.entries[s.Topic] == nil) {
				newTopics[s.Topic] = t
				fresh += int(t.Partitions)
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
		for _, topic := range consumer.SortedIDs(newTopics) {
			g.completeTopic(c, newTopics[topic], fromResetConfig)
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
			known[i] = g.entries[topic] != nil
			if known[i] {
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
