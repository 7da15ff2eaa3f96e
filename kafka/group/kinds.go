package group

import "slices"

// The types of groups, as ListGroups names them.
const (
	typeClassic  = "classic"
	typeConsumer = "consumer"
	TypeShare    = "share"
	TypeStreams  = "streams"
)

// kinds lists the kinds of managed groups, which are those whose assignment the coordinator computes. Each kind has a package
// with its rules, and a file in this package that connects it to the coordinator and the store.
func kinds() []kind { return []kind{consumerKind(), shareKind(), streamsKind()} }

// kind describes a kind of managed group to the coordinator and the store.
type kind struct {
	name   string   // its type and its protocol type in ListGroups
	change byte     // the kind of the Change that carries one operation on such a group
	states []string // The states that its groups can be in.

	parse    func(src []byte) (s step, n int, err error)
	newState func() durable           // Returns the state of a group that does not exist.
	end      step                     // removes the group, but not its offsets
	empty    func(epoch int32) []step // Returns the steps that create a group without members.

	// load adds the group that results from the steps to the coordinator. Every member starts a new session.
	load func(c *Coordinator, id string, steps []step)
}

// kindOf returns the kind of managed group that uses the given kind of Change.
func kindOf(change byte) (kind, bool) {
	all := kinds()
	if i := slices.IndexFunc(all, func(k kind) bool { return k.change == change }); i >= 0 {
		return all[i], true
	}
	return kind{}, false
}

// anyGroup is a group in the coordinator's memory, classic or managed.
type anyGroup interface {
	// log returns the group's change tracker.
	log() *written
	summary() Summary
	// protocolName is its protocol type in ListGroups.
	protocolName() string
	memberViews() []Member
	// usage returns the group's share of Coordinator.members and Coordinator.metadataBytes.
	usage() (members, bytes int)

	IsEmpty() bool
	// yields reports whether a member of another kind of group may take over its id and its offsets.
	yields() bool
	// idle reports whether it may be unloaded once the store has its changes.
	idle(c *Coordinator) bool
	// expendable reports whether it may be deleted once it has no offsets.
	expendable(c *Coordinator) bool
	// drop takes it out of the coordinator's memory, with its timers.
	drop(c *Coordinator)
	// refuseWaiting fails the group's pending requests with NOT_COORDINATOR.
	refuseWaiting()

	topicsChanged(c *Coordinator)
	configsChanged(c *Coordinator)

	// mayCommit returns an error unless the sender may commit these offsets.
	mayCommit(c *Coordinator, req *Commit) error
	// reads returns a predicate for the topics whose offsets must not be deleted, or an error if none may be deleted.
	reads() (func(topic string) bool, error)
	// unneeded returns the time from which an offset's retention is counted. ok is false while the group needs the offset.
	unneeded(o *Committed) (since int64, ok bool)
}

// anyManaged is an anyGroup that embeds managed.
type anyManaged interface{ base() *managed }

// groupAs returns the group of an id if it is a G, else nil.
func groupAs[G anyGroup](c *Coordinator, id string) G {
	g, _ := c.group(id).(G)
	return g
}

// step is one durable change of a managed group, as its rules define it. The steps of an operation are applied together.
type step interface{ Append(dst []byte) []byte }

// durable is the state that results from applying the steps of a managed group.
type durable interface {
	Exists() bool
	Epoch() int32
	Members() int
	Bytes() int
	apply(s step) error
	clone() durable
	// steps returns the steps that rebuild this state from an empty one.
	steps() []step
	// rules returns its rulesState.
	rules() any
}

// rulesState is the durable state as a rules package defines it, with steps of type S.
type rulesState[S step] interface {
	Exists() bool
	Epoch() int32
	Members() int
	Bytes() int
	Apply(S) error
	Changes() []S
}

// clonable is a rulesState whose own type is R.
type clonable[S step, R any] interface {
	rulesState[S]
	Clone() R
}

// durableOf adapts a rulesState to the durable interface.
type durableOf[S step, R clonable[S, R]] struct{ clonable[S, R] }

func (d durableOf[S, R]) apply(s step) error { return d.Apply(s.(S)) }
func (d durableOf[S, R]) clone() durable     { return durableOf[S, R]{d.Clone()} }
func (d durableOf[S, R]) rules() any         { return d.clonable }
func (d durableOf[S, R]) steps() []step      { return stepsOf(d.Changes()) }

func stepsOf[S step](changes []S) []step {
	steps := make([]step, len(changes))
	for i, c := range changes {
		steps[i] = c
	}
	return steps
}

// parserOf adapts the parse function of a rules package to kind.parse.
func parserOf[S step](parse func([]byte) (S, int, error)) func([]byte) (step, int, error) {
	return func(src []byte) (step, int, error) { return parse(src) }
}

// replay applies the steps that describe a state to an empty state. It panics if one is refused.
func replay[S step](state rulesState[S], steps []step) {
	for _, s := range steps {
		if err := state.Apply(s.(S)); err != nil {
			panic("group: cannot rebuild a state from its own steps: " + err.Error())
		}
	}
}
