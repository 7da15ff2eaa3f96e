package group

import "slices"

// The types of groups, as ListGroups names them.
const (
	typeClassic  = "classic"
	typeConsumer = "consumer"
	TypeShare    = "share"
	TypeStreams  = "streams"
)

// kinds lists the kinds of managed groups: those whose assignment the coordinator computes. Their rules are a package each,
// and their place in coordinator and store is a file of this one.
func kinds() []kind { return []kind{consumerKind(), shareKind(), streamsKind()} }

// kind is what coordinator and store need to know of a kind of managed group.
type kind struct {
	name   string   // its type in ListGroups
	change byte     // the kind of the Change that carries one operation on such a group
	states []string // that its groups can be in

	parse    func(src []byte) (s step, n int, err error)
	newState func() durable           // of a group that does not exist
	end      step                     // removes the group, but not its offsets
	empty    func(epoch int32) []step // make a group without members from nothing

	// load puts the group that the steps add up to into the coordinator. Every member has a new session.
	load func(c *Coordinator, id string, steps []step)
}

// kindOf returns the kind whose operations are changes of that kind.
func kindOf(change byte) (kind, bool) {
	all := kinds()
	if i := slices.IndexFunc(all, func(k kind) bool { return k.change == change }); i >= 0 {
		return all[i], true
	}
	return kind{}, false
}

// anyGroup is a group in the coordinator's memory, classic or managed.
type anyGroup interface {
	// log returns where its changes are counted.
	log() *written
	summary() Summary
	// protocolName is its protocol type in ListGroups.
	protocolName() string
	memberViews() []Member
	// usage returns its part of Coordinator.members and Coordinator.metadataBytes.
	usage() (members, bytes int)

	IsEmpty() bool
	// yields reports whether a member of another kind of group may take over its id and its offsets.
	yields() bool
	// expendable reports whether it may be deleted once it has no offsets.
	expendable(c *Coordinator) bool
	// drop takes it out of the coordinator's memory, with its timers.
	drop(c *Coordinator)
	// refuseWaiting answers the requests that it holds with NOT_COORDINATOR.
	refuseWaiting()

	topicsChanged(c *Coordinator)
	configsChanged(c *Coordinator)

	// mayCommit judges the sender of offsets.
	mayCommit(c *Coordinator, req *Commit) error
	// reads returns the test for topics whose offsets must not be deleted, or why none may be.
	reads() (func(topic string) bool, error)
	// unneeded returns since when nobody needs an offset.
	unneeded(o *Committed) (since int64, ok bool)
}

// groupAs returns the group of an id if it is a G, else nil.
func groupAs[G anyGroup](c *Coordinator, id string) G {
	g, _ := c.groups[id].(G)
	return g
}

// step is one durable change of a managed group, as its rules define it. The steps of an operation are applied together.
type step interface{ Append(dst []byte) []byte }

// durable is what the steps of a managed group add up to.
type durable interface {
	Exists() bool
	Epoch() int32
	apply(s step) error
	// steps returns those that make this state from nothing.
	steps() []step
	// rules returns its rulesState.
	rules() any
}

// rulesState is the durable state in a package of rules whose steps are of type S.
type rulesState[S step] interface {
	Exists() bool
	Epoch() int32
	Apply(S) error
	Changes() []S
}

// durableOf makes a durable of a rulesState.
type durableOf[S step] struct{ rulesState[S] }

func (d durableOf[S]) apply(s step) error { return d.Apply(s.(S)) }
func (d durableOf[S]) rules() any         { return d.rulesState }
func (d durableOf[S]) steps() []step      { return stepsOf(d.Changes()) }

func stepsOf[S step](changes []S) []step {
	steps := make([]step, len(changes))
	for i, c := range changes {
		steps[i] = c
	}
	return steps
}

// parserOf makes a kind's parse of that of its rules.
func parserOf[S step](parse func([]byte) (S, int, error)) func([]byte) (step, int, error) {
	return func(src []byte) (step, int, error) { return parse(src) }
}

// replay applies the steps that a state gave of itself to an empty one.
func replay[S step](state rulesState[S], steps []step) {
	for _, s := range steps {
		if err := state.Apply(s.(S)); err != nil {
			panic("group: what a state says of itself does not make it: " + err.Error())
		}
	}
}
