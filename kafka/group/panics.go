package group

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// stateSetAside is the state that metrics and summaries show for a group that is set aside. Clients see it as empty.
const stateSetAside = "SetAside"

// contain is deferred by every function that runs a group's rules. It recovers from a panic, sets the group aside and calls
// refuse, if not nil, to answer the request. The request may have been answered already, so callers wrap their reply in once.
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
// A managed group keeps its kind. A classic group becomes a consumer-protocol group, because that kind answers members of both
// protocols with UNKNOWN_MEMBER_ID, which makes them rejoin. It then takes on the protocol of the next member to join.
func (c *Coordinator) setAside(id, reason string) {
	if c.o.SetAside == nil {
		panic(fmt.Sprintf("group %q: %s", id, reason))
	}
	pause := c.o.ConsumerConfig(id).SessionTimeout
	c.o.SetAside(id, reason, pause)
	maps.DeleteFunc(c.aside, func(id string, _ time.Duration) bool { return !c.isAside(id) })
	c.aside[id] = c.now.Monotonic + pause
	change, epoch := c.store.epoch(id)
	if g := c.groups[id]; g != nil {
		change = g.log().operation
	}
	c.discard(id)

	k, ok := kindOf(change)
	if !ok {
		k = consumerKind()
	}
	steps := append([]step{k.end}, k.empty(epoch+1)...)
	k.load(c, id, steps)
	c.groups[id].(anyManaged).base().record(c, steps, max(epoch+1, 1))
}

func (c *Coordinator) isAside(id string) bool {
	until, ok := c.aside[id]
	return ok && c.now.Monotonic < until
}

// shown returns a group's summary for operators, with the state SetAside where that applies.
func (c *Coordinator) shown(s Summary) Summary {
	if s.Type != typeClassic && c.isAside(s.ID) {
		s.State = stateSetAside
	}
	return s
}

// discard drops a group from memory and refuses its waiting requests. The group may be halfway through an operation, so its
// own record of timers and sizes is not relied on.
func (c *Coordinator) discard(id string) {
	if g := c.groups[id]; g != nil {
		g.refuseWaiting()
	}
	delete(c.groups, id)
	for _, e := range c.waiting {
		if e.isOf(id) {
			e.lost()
		}
	}
	c.waiting = slices.DeleteFunc(c.waiting, func(e effect) bool { return e.isOf(id) })
	for _, e := range slices.Clone(c.timers.heap) {
		if e.owned && e.group == id {
			c.timers.stop(e)
		}
	}
	c.recount()
}

// recount computes the totals that the limits apply to.
func (c *Coordinator) recount() {
	c.members, c.metadataBytes = 0, 0
	for _, g := range c.groups {
		members, bytes := g.usage()
		c.members, c.metadataBytes = c.members+members, c.metadataBytes+bytes
	}
}
