package streams

import (
	"fmt"
	"time"

	"millrace/kafka/group/consumer"
	"millrace/kafka/group/reconcile"
)

// Options configure a Group.
type Options struct {
	Config Config
	Topics consumer.Topics
	// Admit returns an error if the member may not join, may not have size bytes, or may not grow the topology by growth bytes.
	Admit func(r *Request, size, growth int) error
}

// Group is one streams group: a durable State plus timers and other transient state.
type Group struct {
	id     string
	opts   Options
	state  *State
	timers reconcile.Timers

	encoded      []byte                 // The encoded topology.
	offsets      map[string]taskOffsets // By member ID.
	delayedUntil time.Time              // Until when the first assignment waits for more members.
	derived      *layout                // Cached; nil if it must be derived again.
	failure      string                 // Why the last attempt to create internal topics failed.
	endpoints    *endpoints             // Cached; nil if it must be rebuilt.
	outcome      Outcome                // The outcome of the current operation.
}

// Outcome describes the effects of an operation other than its reply.
type Outcome struct {
	Changes []Change // Must be durable before the reply is sent.
	Removed []string // IDs of the removed members.
}

// New creates a group from its stored state and takes ownership of it. An empty State gives a group that does not exist yet.
// Every member starts a new session, and members that must revoke tasks get a full rebalance timeout to do so.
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

// State returns the group's durable state. It is read-only, and changes as the group does.
func (g *Group) State() *State { return g.state }

// SetConfig replaces the configuration from the next heartbeat on.
func (g *Group) SetConfig(c Config) { g.opts.Config = c }

// TopicsChanged notifies the group that topics were created, deleted or given more partitions.
func (g *Group) TopicsChanged() { g.derived, g.endpoints = nil, nil }

// MemberCount returns the number of members.
func (g *Group) MemberCount() int { return len(g.state.members) }

// IsEmpty reports whether the group has no member.
func (g *Group) IsEmpty() bool { return len(g.state.members) == 0 }

// TopologyBytes is the size of the topology, which an empty group keeps too.
func (g *Group) TopologyBytes() int { return len(g.encoded) }

// MemberBytes estimates the memory held for a member. It returns false if there is no such member.
func (g *Group) MemberBytes(id string) (int, bool) {
	m := g.state.members[id]
	if m == nil {
		return 0, false
	}
	return memberBytes(m.Metadata, g.offsets[id]), true
}

const phaseNotReady = "NotReady"

// Phases returns every value that Phase can return.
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

// Deadline returns when Expire must next be called, or false if no timer is running.
func (g *Group) Deadline() (time.Time, bool) { return g.timers.Deadline() }

// Expire removes the members that have timed out.
func (g *Group) Expire(now time.Time) Outcome {
	if late := g.timers.Due(now); len(late) > 0 {
		g.remove(late...)
	}
	return g.finish()
}

// remove removes members and bumps the group epoch, so that their tasks are reassigned.
func (g *Group) remove(ids ...string) {
	for _, id := range ids {
		g.forget(id)
	}
	g.emit(GroupEpoch{g.state.Epoch() + 1, g.state.epoch.LayoutHash})
	if g.IsEmpty() { // An empty group has nothing to assign, so its target is up to date.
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
