package streams

import (
	"fmt"
	"time"

	"millrace/kafka/group/consumer"
	"millrace/kafka/group/reconcile"
)

// Options is what a Group is made with.
type Options struct {
	Config Config
	Topics consumer.Topics
	// Admit returns why a member may not come, or make the group keep so many more bytes.
	Admit func(r *Request, growth int) error
}

// Group is one streams group: a State with what is not durable.
type Group struct {
	id     string
	opts   Options
	state  *State
	timers reconcile.Timers

	encoded      []byte                 // the topology
	offsets      map[string]taskOffsets // by member
	delayedUntil time.Time              // the first assignment waits for more members
	derived      *layout                // nil: to be derived again
	failure      string                 // of the last attempt to create internal topics
	endpoints    *endpoints             // nil: to be collected again
	outcome      Outcome                // of the operation under way
}

// Outcome is what an operation did beside its reply.
type Outcome struct {
	Changes []Change // to be made durable before the reply is sent
	Removed []string // members
}

// New makes a group of what was stored of it, which it owns from now on; an empty State makes one that does not exist yet.
// Every member has a new session, and those who must revoke tasks have their rebalance timeout for it.
func New(id string, opts Options, state *State, now time.Time) *Group {
	g := &Group{id: id, opts: opts, state: state, offsets: map[string]taskOffsets{}}
	if state.Exists() {
		g.encoded = state.topology.append(nil)
	}
	for id, m := range state.members {
		g.timers.Start(id, reconcile.Session, now.Add(opts.Config.SessionTimeout))
		g.timeRevocation(m, now)
	}
	return g
}

// State is the group's durable side, to read; it changes with the group.
func (g *Group) State() *State { return g.state }

// SetConfig replaces the configuration from the next heartbeat on.
func (g *Group) SetConfig(c Config) { g.opts.Config = c }

// TopicsChanged tells that topics were created or deleted, or grew.
func (g *Group) TopicsChanged() { g.derived, g.endpoints = nil, nil }

// MemberCount returns the number of members.
func (g *Group) MemberCount() int { return len(g.state.members) }

// IsEmpty says whether the group has no member.
func (g *Group) IsEmpty() bool { return len(g.state.members) == 0 }

// TopologyBytes is the size of the topology, which an empty group keeps too.
func (g *Group) TopologyBytes() int { return len(g.encoded) }

// MemberBytes is about what is kept of a member; false if there is none of that id.
func (g *Group) MemberBytes(id string) (int, bool) {
	m := g.state.members[id]
	if m == nil {
		return 0, false
	}
	return memberBytes(m.Metadata, g.offsets[id]), true
}

const phaseNotReady = "NotReady"

// Phases returns all that Phase can return.
func Phases() []string { return append(consumer.Phases(), phaseNotReady) }

// Phase is the name of the group's state.
func (g *Group) Phase() string {
	s := g.state
	switch {
	case g.IsEmpty():
		return consumer.PhaseEmpty
	case g.layout().obstacle != nil:
		return phaseNotReady
	case s.Epoch() > s.TargetEpoch():
		return consumer.PhaseAssigning
	}
	for _, m := range s.members {
		if !m.Reconciled(s.TargetEpoch()) {
			return consumer.PhaseReconciling
		}
	}
	return consumer.PhaseStable
}

func (g *Group) layout() *layout {
	if g.derived == nil {
		g.derived = g.state.topology.layout(g.opts.Topics)
	}
	return g.derived
}

// Deadline is when Expire must be called at the latest; false: no timer runs.
func (g *Group) Deadline() (time.Time, bool) { return g.timers.Deadline() }

// Expire removes the members whose time is up.
func (g *Group) Expire(now time.Time) Outcome {
	if late := g.timers.Due(now); len(late) > 0 {
		g.remove(late...)
	}
	return g.finish()
}

// remove takes members from the group, whose tasks go to others.
func (g *Group) remove(ids ...string) {
	for _, id := range ids {
		g.forget(id)
	}
	g.emit(GroupEpoch{g.state.Epoch() + 1, g.state.epoch.LayoutHash})
	if g.IsEmpty() { // nothing is left to assign, so the group is not behind
		g.emit(TargetEpoch{Epoch: g.state.Epoch()})
	}
	g.endShutdown()
}

func (g *Group) forget(id string) {
	g.emit(DeleteMember{id})
	g.timers.Forget(id)
	delete(g.offsets, id)
	g.outcome.Removed = append(g.outcome.Removed, id)
}

// endShutdown lets the application start again once all its members have left.
func (g *Group) endShutdown() {
	if g.state.shutdown == "" {
		return
	}
	for _, m := range g.state.members {
		if !m.isAway() {
			return
		}
	}
	g.emit(Shutdown{})
}

// emit applies a change and adds it to those of the operation.
func (g *Group) emit(c Change) {
	id := changedMember(c)
	before := g.state.members[id]
	if err := g.state.Apply(c); err != nil {
		panic(fmt.Sprintf("streams: group %q: %v", g.id, err))
	}
	g.outcome.Changes = append(g.outcome.Changes, c)
	if g.endpoints != nil {
		g.endpoints.replace(before, g.state.members[id])
	}
}

// changedMember returns the id of the Member that a change adds, replaces or removes; empty if there is none.
func changedMember(c Change) string {
	switch c := c.(type) {
	case PutMember:
		return c.MemberID
	case CurrentAssignment:
		return c.MemberID
	case DeleteMember:
		return c.MemberID
	}
	return ""
}

// finish ends an operation.
func (g *Group) finish() Outcome {
	o := g.outcome
	g.outcome = Outcome{}
	return o
}
