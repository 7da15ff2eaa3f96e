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

func fromFirstRecord(consumer.Topic, int32) int64 {
	return 0 //rule: an added partition begins at its first record; off: int64(-1)
}

func fromResetConfig(consumer.Topic, int32) int64 { return -1 }

// completeTopic creates the missing entries of a topic. A group gets entries for all partitions of a topic at once, so a
// partition that is missing later must have been added since.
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

// ShareStart is a start offset that an operator sets. Its partition must exist.
type ShareStart struct {
	Topic     model.TopicID
	Partition int32
	Offset    int64
}

// AlterShareOffsets sets start offsets of an empty share group, and creates the group if the ID is unused. The delivery state
// of those partitions is discarded. If a topic is new to the group, its other partitions start according to
// share.auto.offset.reset.
func (c *Coordinator) AlterShareOffsets(now Now, id string, starts []ShareStart, done func(error)) {
	c.onEmptyShare(now, id, done, func(g *shareGroup) (*shareGroup, error) {
		if g == nil && c.group(id) != nil {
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
		if err := c.admitShare(applicant{group: id}, false, 0, fresh); err != nil {
			return nil, err
		}
		if g == nil {
			g = c.createShare(id)
		}
		for _, s := range starts {
			// Skip a topic that was deleted meanwhile, because nothing would ever remove its entry.
			if _, exists := c.o.Topics.TopicByID(s.Topic); exists {
				g.putEntry(c, s.Topic, s.Partition, SharePartition{Start: s.Offset, Altered: true})
			}
		}
		for _, topic := range consumer.SortedIDs(newTopics) {
			g.completeTopic(c, newTopics[topic], fromResetConfig)
		}
		return g, nil
	})
}

// DeleteShareOffsets deletes the entries of topics from an empty share group. done receives an error for the whole request, or
// whether the group had entries for each topic.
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

// onEmptyShare runs an operator's change unless the share group has members, and calls done once the change is durable. change
// receives nil if there is no such group, and returns the group that it changed.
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
	c.whenGroupApplied(&g.written, func() { done(nil) }, lost)
}
