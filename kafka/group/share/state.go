package share

import (
	"fmt"
	"maps"
	"slices"

	"millrace/kafka/group/assignor"
	"millrace/kafka/group/reconcile"
)

// Subscription holds the fields that a member sets through its requests.
type Subscription struct {
	MemberID, RackID, ClientID, ClientHost string
	Topics                                 []string // ascending
}

// Member is the durable state of a member. Its slices and maps are never written to.
type Member struct {
	Subscription
	Epoch, PreviousEpoch int32
	Assigned             assignor.Assignment
}

// State is the durable state of a group, built by applying its changes. The zero State is a group that does not exist.
type State struct {
	epoch      int32
	topicsHash uint64
	members    map[string]*Member
	bytes      int // See Bytes.
}

// Change is one durable change of a group, a value of one of the types below.
type Change interface {
	// Append appends the encoded change to dst.
	Append(dst []byte) []byte
	apply(s *State) error
}

// GroupEpoch sets the epoch of the group, which is also that of its assignment.
type GroupEpoch struct {
	Epoch      int32
	TopicsHash uint64 // Hash of the subscribed topics.
}

// PutMember sets the subscription of a member, and adds the member if it is new.
type PutMember struct{ Subscription }

// MemberEpoch sets a member's current and previous epochs.
type MemberEpoch struct {
	MemberID        string
	Epoch, Previous int32
}

// Assign sets the partitions of a member.
type Assign struct {
	MemberID   string
	Partitions assignor.Assignment
}

// DeleteMember removes a member.
type DeleteMember struct{ MemberID string }

// DeleteGroup removes everything.
type DeleteGroup struct{}

// Apply applies one change. It returns an error, and leaves the State unchanged, if the change is inconsistent with the group's
// history.
func (s *State) Apply(c Change) error {
	before := s.bytesOf(c)
	err := c.apply(s)
	s.bytes += s.bytesOf(c) - before
	return err
}

// Members is the number of members.
func (s *State) Members() int { return len(s.members) }

// Bytes estimates the memory of the state.
func (s *State) Bytes() int {
	const stateBytes = 300
	return stateBytes + s.bytes
}

// bytesOf estimates the memory of the member that c changes.
func (s *State) bytesOf(c Change) int {
	var m *Member
	switch c := c.(type) {
	case PutMember:
		m = s.members[c.MemberID]
	case Assign:
		m = s.members[c.MemberID]
	case DeleteMember:
		m = s.members[c.MemberID]
	}
	if m == nil {
		return 0
	}
	const memberBytes, textBytes, idBytes = 150, 16, 16
	return memberBytes + reconcile.TextBytes(m.MemberID, m.RackID, m.ClientID, m.ClientHost) + textBytes*len(m.Topics) +
		reconcile.TextBytes(m.Topics...) + reconcile.ListsBytes(m.Assigned, idBytes)
}

// Clone returns a copy that changes of s do not reach, and the other way round.
func (s *State) Clone() *State {
	c := *s
	c.members = maps.Clone(s.members)
	for id, m := range c.members {
		c.members[id] = new(*m)
	}
	return &c
}

// Exists reports whether the group has any state to store.
func (s *State) Exists() bool { return s.epoch > 0 || len(s.members) > 0 }

// Epoch rises with each change of members, subscriptions or their topics.
func (s *State) Epoch() int32 { return s.epoch }

// Member returns a member, or nil.
func (s *State) Member(id string) *Member { return s.members[id] }

// MemberIDs returns the ids of the members in order.
func (s *State) MemberIDs() []string { return slices.Sorted(maps.Keys(s.members)) }

// Subscribed returns the names that any member is subscribed to.
func (s *State) Subscribed() map[string]bool {
	names := map[string]bool{}
	for _, m := range s.members {
		for _, name := range m.Topics {
			names[name] = true
		}
	}
	return names
}

// Changes returns the changes that rebuild this State from an empty one. They share memory with it.
func (s *State) Changes() []Change {
	if !s.Exists() {
		return nil
	}
	list := []Change{GroupEpoch{s.epoch, s.topicsHash}}
	for _, id := range s.MemberIDs() {
		m := s.members[id]
		list = append(list, PutMember{m.Subscription}, MemberEpoch{id, m.Epoch, m.PreviousEpoch}, Assign{id, m.Assigned})
	}
	return list
}

func (s *State) update(id string, change func(m *Member)) error {
	m := s.members[id]
	if m == nil {
		return fmt.Errorf("member %q does not exist", id)
	}
	change(m)
	return nil
}

func (c GroupEpoch) apply(s *State) error {
	s.epoch, s.topicsHash = c.Epoch, c.TopicsHash
	return nil
}

func (c PutMember) apply(s *State) error {
	if s.members == nil {
		s.members = map[string]*Member{}
	}
	if s.members[c.MemberID] == nil {
		s.members[c.MemberID] = &Member{}
	}
	s.members[c.MemberID].Subscription = c.Subscription
	return nil
}

func (c MemberEpoch) apply(s *State) error {
	return s.update(c.MemberID, func(m *Member) { m.Epoch, m.PreviousEpoch = c.Epoch, c.Previous })
}

func (c Assign) apply(s *State) error {
	return s.update(c.MemberID, func(m *Member) { m.Assigned = c.Partitions })
}

func (c DeleteMember) apply(s *State) error {
	return s.update(c.MemberID, func(*Member) { delete(s.members, c.MemberID) })
}

func (DeleteGroup) apply(s *State) error {
	*s = State{}
	return nil
}
