package consumer

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/kafka/group/assignor"
	"millrace/kafka/group/reconcile"
)

// Group is one consumer group: a State with its timers.
type Group struct {
	id     string
	opts   Options
	state  *State
	timers reconcile.Timers
	views  map[string]view // By member ID; only for members with a regular expression and restricted access.

	refreshAt   time.Time // When to check the subscribed topics again; zero means at the next heartbeat.
	regexAt     time.Time // When the regular expressions were last resolved.
	topicsMoved bool      // Whether topics have changed since regexAt.
	changes     []Change  // The changes of the current operation.
}

// Outcome describes the effects of an operation other than its reply.
type Outcome struct {
	// Changes must be made durable atomically and in order. If there are none, the reply need not wait.
	Changes []Change
	// Removed lists the members that the operation or a timer removed, in no order.
	Removed []string
	// Classic is set if the group was downgraded to a classic group. Changes then ends with DeleteGroup, and the Group must not
	// be used again.
	Classic *ClassicGroup
}

// New creates a group from a copy of its stored state. A nil or empty State gives a group without members. Every member starts
// a new session, and members that must revoke partitions get a full rebalance timeout to do so.
func New(id string, opts Options, stored *State, now time.Time) *Group {
	g := &Group{id: id, opts: opts, state: &State{}}
	if stored != nil {
		for _, c := range stored.Changes() {
			g.must(g.state.Apply(c))
		}
	}
	for id, m := range g.state.members {
		g.startSession(m, now)
		if m.State == UnrevokedPartitions && m.Classic == nil {
			g.timers.Start(id, reconcile.Revoke, now.Add(m.RebalanceTimeout))
		}
	}
	return g
}

// ID is the group id.
func (g *Group) ID() string { return g.id }

// State returns the group's durable state. It is read-only, and changes as the group does.
func (g *Group) State() *State { return g.state }

// Config is the group's configuration.
func (g *Group) Config() Config { return g.opts.Config }

// SetConfig replaces the configuration from the next operation on. Running sessions keep the timeout that they started with.
func (g *Group) SetConfig(c Config) { g.opts.Config = c }

// MemberCount returns the number of members.
func (g *Group) MemberCount() int { return len(g.state.members) }

// IsEmpty reports whether the group has no member.
func (g *Group) IsEmpty() bool { return len(g.state.members) == 0 }

// The results of Phase, which are the group states that clients see.
const (
	PhaseEmpty       = "Empty"
	PhaseAssigning   = "Assigning"
	PhaseReconciling = "Reconciling"
	PhaseStable      = "Stable"
)

// Phases returns every value that Phase can return.
func Phases() []string {
	return []string{PhaseEmpty, PhaseAssigning, PhaseReconciling, PhaseStable}
}

// Phase is the name of the group's state.
func (g *Group) Phase() string {
	s := g.state
	if len(s.members) == 0 {
		return PhaseEmpty
	}
	if s.epoch > s.targetEpoch {
		return PhaseAssigning
	}
	for _, m := range s.members {
		if !m.Reconciled(s.targetEpoch) {
			return PhaseReconciling
		}
	}
	return PhaseStable
}

// Delete removes the group, which must be empty, and returns the change that does so. The caller deletes the group's offsets.
func (g *Group) Delete() []Change {
	if !g.IsEmpty() {
		panic("consumer: cannot delete a group that has members")
	}
	if !g.state.Exists() {
		return nil
	}
	g.emit(DeleteGroup{})
	return g.finish().Changes
}

// ValidateDelete returns NON_EMPTY_GROUP if DeleteGroups must refuse the group.
func (g *Group) ValidateDelete() error {
	if !g.IsEmpty() {
		return refuse(kerr.NonEmptyGroup, "The group is not empty.")
	}
	return nil
}

// TopicsChanged notifies the group that topics were created, deleted or given more partitions. The next heartbeat checks the
// subscriptions again.
func (g *Group) TopicsChanged() {
	g.refreshAt, g.topicsMoved = time.Time{}, true
}

// emit applies a change and adds it to those of the operation.
func (g *Group) emit(c Change) {
	g.must(g.state.Apply(c))
	g.changes = append(g.changes, c)
}

func (g *Group) must(err error) {
	if err != nil {
		panic(fmt.Sprintf("consumer: group %q: %v", g.id, err))
	}
}

// finish ends an operation.
func (g *Group) finish() Outcome {
	o := Outcome{Changes: g.changes}
	g.changes = nil
	return o
}

func (g *Group) defaultAssignor() string {
	if len(g.opts.Config.Assignors) == 0 {
		return assignor.NameUniform
	}
	return g.opts.Config.Assignors[0]
}
