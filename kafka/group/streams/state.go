package streams

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"millrace/kafka/group/reconcile"
)

// State is the durable state of a group, built by applying its changes. The zero State is a group that does not exist.
type State struct {
	epoch    GroupEpoch
	assigned TargetEpoch
	topology *Topology
	shutdown string // The member that requested a shutdown of the application, if any.
	members  map[string]*Member
	target   map[string]Assignment

	statics map[string]string // Member ID by instance ID.
	holders map[Task][]holder // The members that hold each task, assigned or pending revocation.
	readers map[string]string // Subtopology ID by input topic.
	bytes   int               // See Bytes.
}

type holder struct {
	member string
	role   Role
}

// Change is one durable change of a group, a value of one of the types below. The changes of an operation become durable
// together, in order. Their slices and maps must not be written to.
type Change interface {
	// Append appends the encoded change to dst.
	Append(dst []byte) []byte
	apply(s *State) error
}

// GroupEpoch sets the epoch of the group.
type GroupEpoch struct {
	Epoch      int32
	LayoutHash uint64 // Hash of the tasks and the settings for standbys.
}

// PutTopology sets the topology.
type PutTopology struct{ *Topology }

// PutMember sets a member's metadata, and adds the member if it is new.
type PutMember struct{ Metadata }

// DeleteMember removes a member with its metadata and assignments.
type DeleteMember struct{ MemberID string }

// TargetEpoch sets the epoch of the target assignment.
type TargetEpoch struct {
	Epoch      int32
	TimeMillis int64 // When it was computed, or 0 if there was nothing to assign.
}

// TargetAssignment sets the target assignment of one member.
type TargetAssignment struct {
	MemberID string
	Tasks    Assignment
}

// CurrentAssignment sets a member's progress towards its target assignment.
type CurrentAssignment struct {
	MemberID string
	Progress
}

// Shutdown records the member that requested a shutdown of the application. An empty MemberID clears the request.
type Shutdown struct{ MemberID string }

// DeleteGroup removes everything.
type DeleteGroup struct{}

var (
	errNoTopology = errors.New("group has no topology")
	errNoMember   = errors.New("member does not exist")
	errTwoActives = errors.New("task would be active twice")
	errTwoStatics = errors.New("instance id would have two members")
)

// EmptyState returns a group without members or tasks at an epoch, at least 1.
func EmptyState(epoch int32) *State {
	epoch = max(epoch, firstEpoch)
	return &State{topology: &Topology{}, epoch: GroupEpoch{Epoch: epoch}, assigned: TargetEpoch{Epoch: epoch}}
}

// firstEpoch is the epoch of a new group, and of its members until their first assignment.
const firstEpoch = 1

// Apply applies one change. It returns an error, and leaves the State unchanged, if the change is inconsistent with the group's
// history.
func (s *State) Apply(c Change) error {
	if s.members == nil {
		s.members, s.target, s.statics, s.holders = map[string]*Member{}, map[string]Assignment{}, map[string]string{}, map[Task][]holder{}
	}
	before := s.bytesOf(c)
	err := c.apply(s)
	s.bytes += s.bytesOf(c) - before
	return err
}

// Members is the number of members.
func (s *State) Members() int { return len(s.members) }

// Bytes estimates the memory of the state.
func (s *State) Bytes() int {
	const stateBytes, taskBytes = 1400, 100
	return stateBytes + s.bytes + taskBytes*len(s.holders)
}

// bytesOf estimates the memory of the part of the state that c changes.
func (s *State) bytesOf(c Change) int {
	const memberBytes, subtopologyBytes, keyBytes = 350, 400, 24
	id := changedMember(c)
	switch c := c.(type) {
	case TargetAssignment:
		id = c.MemberID
	case PutTopology:
		if s.topology != nil {
			return subtopologyBytes*len(s.topology.Subtopologies) + 3*len(s.topology.append(nil))
		}
	case DeleteGroup:
		return 0
	}
	m := s.members[id]
	if m == nil {
		return 0
	}
	return memberBytes + 2*len(PutMember{m.Metadata}.Append(nil)) + reconcile.ListsBytes(s.target[id], keyBytes) +
		m.Assigned.Bytes(keyBytes) + m.Pending.Bytes(keyBytes)
}

// Clone returns a copy that changes of s do not reach, and the other way round.
func (s *State) Clone() *State {
	c := *s
	c.members, c.target, c.statics, c.holders = maps.Clone(s.members), maps.Clone(s.target), maps.Clone(s.statics), maps.Clone(s.holders)
	for task, holders := range c.holders {
		c.holders[task] = slices.Clone(holders)
	}
	return &c
}

// Exists reports whether the group has any state to store.
func (s *State) Exists() bool { return s.topology != nil }

// Epoch is the group epoch; it rises with each change of members, tasks or standbys.
func (s *State) Epoch() int32 { return s.epoch.Epoch }

// TargetEpoch is the epoch that the target assignment was computed for.
func (s *State) TargetEpoch() int32 { return s.assigned.Epoch }

// Lags reports whether a member has yet to revoke tasks, or to learn of the target assignment.
func (s *State) Lags(id string) bool {
	m := s.members[id]
	return m != nil && (m.State == reconcile.Unrevoked || m.Epoch != s.TargetEpoch())
}

// MemberIDs returns the ids of the members in order.
func (s *State) MemberIDs() []string { return slices.Sorted(maps.Keys(s.members)) }

// Subscribed reports whether the group has members and its topology reads the topic.
func (s *State) Subscribed(topic string) bool { return len(s.members) > 0 && s.readers[topic] != "" }

// Changes returns the changes that rebuild this State from an empty one. They share memory with it.
func (s *State) Changes() []Change {
	if !s.Exists() {
		return nil
	}
	list := []Change{PutTopology{s.topology}, s.epoch, s.assigned, Shutdown{s.shutdown}}
	for _, id := range s.MemberIDs() {
		m := s.members[id]
		list = append(list, PutMember{m.Metadata}, TargetAssignment{id, s.target[id]}, CurrentAssignment{id, m.Progress})
	}
	return list
}

func (c GroupEpoch) apply(s *State) error {
	s.epoch = c
	return nil
}

func (c TargetEpoch) apply(s *State) error {
	s.assigned = c
	return nil
}

func (c Shutdown) apply(s *State) error {
	s.shutdown = c.MemberID
	return nil
}

func (c DeleteGroup) apply(s *State) error {
	*s = State{}
	return nil
}

func (c PutTopology) apply(s *State) error {
	s.topology, s.readers = c.Topology, map[string]string{}
	for _, sub := range c.Subtopologies {
		for _, topic := range sub.Inputs() {
			s.readers[topic] = sub.ID
		}
	}
	return nil
}

func (c PutMember) apply(s *State) error {
	if s.topology == nil {
		return fmt.Errorf("put member %q: %w", c.MemberID, errNoTopology)
	}
	if id, ok := s.statics[c.InstanceID]; ok && id != c.MemberID {
		return fmt.Errorf("put member %q of instance %q: %w", c.MemberID, c.InstanceID, errTwoStatics)
	}
	m := &Member{Metadata: c.Metadata}
	if old := s.members[c.MemberID]; old != nil {
		m.Progress = old.Progress
		delete(s.statics, old.InstanceID)
	}
	s.members[c.MemberID] = m
	if c.InstanceID != "" {
		s.statics[c.InstanceID] = c.MemberID
	}
	return nil
}

func (c DeleteMember) apply(s *State) error {
	m := s.members[c.MemberID]
	if m == nil {
		return fmt.Errorf("delete member %q: %w", c.MemberID, errNoMember)
	}
	s.release(m)
	delete(s.statics, m.InstanceID)
	delete(s.target, c.MemberID)
	delete(s.members, c.MemberID)
	return nil
}

func (c TargetAssignment) apply(s *State) error {
	if s.members[c.MemberID] == nil {
		return fmt.Errorf("target assignment of member %q: %w", c.MemberID, errNoMember)
	}
	s.target[c.MemberID] = c.Tasks
	return nil
}

func (c CurrentAssignment) apply(s *State) error {
	m := s.members[c.MemberID]
	if m == nil {
		return fmt.Errorf("current assignment of member %q: %w", c.MemberID, errNoMember)
	}
	held, twice := c.Held(), false
	held.All(func(key Key, partition, _ int32) {
		twice = twice || key.Role == Active && slices.ContainsFunc(s.holders[Task{key.Subtopology, partition}], func(h holder) bool {
			return h.role == Active && h.member != c.MemberID
		})
	})
	if twice {
		return fmt.Errorf("current assignment of member %q: %w", c.MemberID, errTwoActives)
	}
	s.release(m)
	s.members[c.MemberID] = &Member{Metadata: m.Metadata, Progress: c.Progress}
	held.All(func(key Key, partition, _ int32) {
		task := Task{key.Subtopology, partition}
		s.holders[task] = append(s.holders[task], holder{m.MemberID, key.Role})
	})
	return nil
}

// release removes the member's tasks from s.holders.
func (s *State) release(m *Member) {
	m.Held().All(func(key Key, partition, _ int32) {
		task := Task{key.Subtopology, partition}
		s.holders[task] = slices.DeleteFunc(s.holders[task], func(h holder) bool { return h.member == m.MemberID })
		if len(s.holders[task]) == 0 {
			delete(s.holders, task)
		}
	})
}

// taken reports whether another member prevents assigning a task to m. That is so if both would be active, or if the other
// member holds the task in m's process, whose threads share one state directory.
func (s *State) taken(m *Member, key Key, partition int32) bool {
	return slices.ContainsFunc(s.holders[Task{key.Subtopology, partition}], func(h holder) bool {
		return h.member != m.MemberID && (h.role == Active && key.Role == Active || s.members[h.member].process() == m.process())
	})
}
