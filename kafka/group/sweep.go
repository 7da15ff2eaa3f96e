package group

import (
	"maps"
	"slices"

	"millrace/engine/model"
	"millrace/kafka/group/consumer"
)

// sweep is one pass over all groups of the store. It works in slices, and begins the next only when the changes of the last are
// applied, so that neither requests nor Raft wait for more than one slice.
type sweep struct {
	timer *timer
	wants func(*stored) bool // Runs under the store's lock.
	visit func(id string)
	done  func()
}

func (c *Coordinator) sweepFrom(from string, s sweep) {
	var ids []string
	next, more := c.store.scan(from, func(id string, g *stored) bool {
		if s.wants(g) {
			ids = append(ids, id)
		}
		return len(ids) < sliceGroupsMax
	})
	for _, id := range ids {
		s.visit(id)
	}
	if !more {
		s.done()
		return
	}
	c.whenApplied(func() { c.timers.set(s.timer, c.now.Monotonic+slicePause, func() { c.sweepFrom(next, s) }) })
}

// whenApplied runs f once all changes emitted so far are applied, unless they are lost.
func (c *Coordinator) whenApplied(f func()) {
	if c.emitted <= c.applied {
		f()
		return
	}
	c.waiting = append(c.waiting, effect{ofNoGroup: true, after: c.emitted, run: f})
}

func (c *Coordinator) scheduleExpiry() {
	c.timers.set(&c.expiry, c.now.Monotonic+c.o.OffsetsCheck, c.expireOffsets)
}

// expireOffsets deletes expired offsets (KIP-211), and empty groups that have no offsets left.
func (c *Coordinator) expireOffsets() {
	for id := range c.blanks {
		c.expireIn(id)
	}
	clear(c.blanks)
	c.lastEvicted = 0
	c.sweepFrom("", sweep{timer: &c.expiry, wants: c.mayExpire, visit: c.expireIn, done: c.scheduleExpiry})
}

// mayExpire spares most groups from being loaded: retention never counts from before the commit.
func (c *Coordinator) mayExpire(g *stored) bool {
	for o := range g.offsets.all() {
		if c.expired(o.value(), o.committed) {
			return true
		}
	}
	return g.unused != 0
}

// expired reports whether an offset that has not been needed since the given time has expired.
func (c *Coordinator) expired(o Offset, since int64) bool {
	if o.Expires >= 0 {
		return c.now.Earliest() >= o.Expires
	}
	return c.now.Earliest()-since >= c.o.OffsetsRetention.Milliseconds()
}

// expireIn deletes a group's expired offsets, or the group if it is expendable and would have none left. It does nothing while the
// group has unapplied changes or staged offsets.
func (c *Coordinator) expireIn(id string) {
	defer c.contain(id, nil)
	g := c.group(id)
	if g == nil || c.isChanging(id) || c.store.hasStaged(id) {
		return
	}
	kept := c.store.Offsets(id)
	expired := slices.DeleteFunc(kept, func(o Committed) bool {
		since, ok := g.unneeded(&o)
		return !ok || !c.expired(o.Offset, since)
	})
	c.metrics.Expired += int64(len(expired))
	if len(expired) == len(kept) && g.expendable(c) {
		if c.store.has(id) {
			c.emit(g.log(), Change{kind: kindDeleteGroup, Group: id})
		}
		g.drop(c)
		return
	}
	for _, o := range expired {
		c.emit(g.log(), Change{kind: kindDeleteOffset, Group: id, Topic: o.Topic, Partition: o.Partition})
	}
}

// topicReview collects the changes of topics that groups without members must follow. One sweep serves all that have gathered.
type topicReview struct {
	timer      timer
	busy       bool                    // Whether a sweep runs or is about to.
	changed    map[model.TopicID]bool  // The topics for the next sweep: true if deleted, false if grown.
	partitions map[model.TopicID]int32 // Of the topics that have share-partitions, as last seen.
}

// DeleteTopic begins to delete the offsets and share-partitions of a topic that was deleted.
func (c *Coordinator) DeleteTopic(topic model.TopicID) { c.reviewTopic(topic, true) }

// SweepTopics calls DeleteTopic for the topics that no longer exist, that is, those deleted while no coordinator was running.
func (c *Coordinator) SweepTopics(exists func(model.TopicID) bool) {
	for _, id := range c.store.TopicsKept() {
		if !exists(id) {
			c.DeleteTopic(id)
		}
	}
}

// reviewShareTopics finds the topics that may have gained partitions which a share group without members must be given.
func (c *Coordinator) reviewShareTopics() {
	seen := c.review.partitions
	c.review.partitions = map[model.TopicID]int32{}
	for _, id := range c.store.topicsShared() {
		if t, exists := c.o.Topics.TopicByID(id); exists {
			c.review.partitions[id] = t.Partitions
			if t.Partitions != seen[id] {
				c.reviewTopic(id, false)
			}
		}
	}
}

func (c *Coordinator) reviewTopic(topic model.TopicID, deleted bool) {
	r := &c.review
	if r.changed == nil {
		r.changed = map[model.TopicID]bool{}
	}
	r.changed[topic] = r.changed[topic] || deleted
	if !r.busy {
		c.scheduleReview()
	}
}

// scheduleReview lets the next sweep begin when the store has every offset that was committed before its topic was deleted.
func (c *Coordinator) scheduleReview() {
	r := &c.review
	changed := r.changed
	r.busy = len(changed) > 0
	if !r.busy {
		return
	}
	c.timers.set(&r.timer, c.now.Monotonic, func() {
		r.changed = nil
		c.whenApplied(func() { c.timers.set(&r.timer, c.now.Monotonic, func() { c.reviewTopics(changed) }) })
	})
}

func (c *Coordinator) reviewTopics(changed map[model.TopicID]bool) {
	maps.DeleteFunc(changed, func(id model.TopicID, _ bool) bool { return !c.store.keeps(id) })
	if len(changed) == 0 {
		c.scheduleReview()
		return
	}
	deleted := func(id model.TopicID) bool { return changed[id] }
	wants := func(g *stored) bool {
		if len(g.shares) == 0 {
			return g.refersTo(deleted)
		}
		return g.refersTo(func(id model.TopicID) bool { _, ok := changed[id]; return ok })
	}
	c.sweepFrom("", sweep{timer: &c.review.timer, wants: wants, visit: func(id string) { c.followTopics(id, deleted) }, done: c.scheduleReview})
}

// followTopics deletes what a group has in deleted topics. A share group gets added partitions by being loaded.
func (c *Coordinator) followTopics(id string, deleted func(model.TopicID) bool) {
	defer c.contain(id, nil)
	g := c.group(id)
	if g == nil {
		return
	}
	var places []Place
	shared := map[model.TopicID]bool{}
	c.store.read(id, func(g *stored) {
		places = g.placesIn(deleted)
		for p := range g.shares {
			if deleted(p.Topic) {
				shared[p.Topic] = true
			}
		}
	})
	for _, p := range slices.Backward(places) { // The store then has no offsets to move.
		c.emit(g.log(), Change{kind: kindDeleteOffset, Group: id, Topic: p.Topic, Partition: p.Partition})
	}
	for _, topic := range consumer.SortedIDs(shared) {
		if share, ok := g.(*shareGroup); ok {
			share.forgetEntries(c, topic)
		}
		c.emit(g.log(), Change{kind: kindDeleteShares, Group: id, Topic: topic})
	}
}
