package group

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"millrace/kafka/group/consumer"
)

// stateSetAside is the state that metrics and summaries show for a group that is set aside. Clients see it as empty.
const stateSetAside = "SetAside"

// contain is deferred by everything that runs a group's rules. After a panic it sets the group aside and calls refuse, if
// not nil, to answer the request. The request may have been answered already: see once.
func (c *Coordinator) contain(group string, refuse func()) {
	fault := recover()
	if fault == nil {
		return
	}
	c.setAside(group, fmt.Sprint("panic: ", fault))
	if refuse != nil {
		refuse()
	}
}

// once returns a function that passes only its first call on to f.
func once[T any](f func(T)) func(T) {
	called := false
	return func(v T) {
		if !called {
			called = true
			f(v)
		}
	}
}

// setAside replaces a group whose state cannot be trusted by an empty one with the same offsets. Nobody may join for one
// session timeout, so that the former members learn of their removal before their partitions are assigned again.
//
// The empty group is of the consumer protocol whatever it was before: that type answers members of both protocols with
// UNKNOWN_MEMBER_ID, which makes them rejoin, and it becomes what the next member asks for.
func (c *Coordinator) setAside(id, reason string) {
	if c.o.SetAside == nil {
		panic(fmt.Sprintf("group %q: %s", id, reason))
	}
	pause := c.o.ConsumerConfig(id).SessionTimeout
	c.o.SetAside(id, reason, pause)
	maps.DeleteFunc(c.aside, func(id string, _ time.Duration) bool { return !c.isAside(id) })
	c.aside[id] = c.now.Monotonic + pause
	c.discard(id)

	changes := append([]consumer.Change{consumer.DeleteGroup{}}, consumer.EmptyState(c.store.epoch(id)+1).Changes()...)
	c.loadConsumer(id, changes)
	c.conclude(c.consumers[id], consumer.Outcome{Changes: changes}, "")
}

func (c *Coordinator) isAside(id string) bool {
	until, ok := c.aside[id]
	return ok && c.now.Monotonic < until
}

// shownState is a group's state for operators.
func (c *Coordinator) shownState(g *consumerGroup) string {
	if c.isAside(g.ID()) {
		return stateSetAside
	}
	return g.Phase()
}

// discard drops a group from memory and refuses its waiting requests. The group may be halfway through an operation, so its
// own record of timers and sizes is not relied on.
func (c *Coordinator) discard(id string) {
	if g := c.groups[id]; g != nil {
		g.refuseWaiting()
	}
	delete(c.groups, id)
	delete(c.consumers, id)
	for _, e := range c.waiting {
		if e.isOf(id) {
			e.lost()
		}
	}
	c.waiting = slices.DeleteFunc(c.waiting, func(e effect) bool { return e.isOf(id) })
	for _, e := range slices.Clone(c.timers.heap) {
		if e != &c.expiry && e.group == id {
			c.timers.stop(e)
		}
	}
	c.recount()
}

// recount computes the totals that the limits apply to.
func (c *Coordinator) recount() {
	c.members, c.metadataBytes = 0, 0
	for _, g := range c.groups {
		c.members += len(g.members) + len(g.pending)
		for _, m := range g.members {
			c.metadataBytes += m.bytes()
		}
	}
	for _, g := range c.consumers {
		c.members += len(g.sizes)
		for _, size := range g.sizes {
			c.metadataBytes += size
		}
	}
}
