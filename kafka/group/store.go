package group

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"sync"

	"millrace/engine/model"
	"millrace/kafka/txn"
)

// Store is the durable state of all groups. It is a state machine of the cluster's Raft group. Apply, Snapshot and Restore must
// be called from one goroutine; the other methods are safe for concurrent use.
type Store struct {
	mu      sync.RWMutex
	groups  map[string]*stored
	offsets int // The number of committed offsets in all groups.

	transactions map[string]*txn.State
	watch        *Watch // May be nil.

	stateEpoch    int64 // The highest SharePartition.StateEpoch assigned so far.
	sharesChanged bool  // Whether the current change replaced or removed a SharePartition.
	onShareChange []func()
}

// stored is the durable state of one group.
type stored struct {
	classic    *Classic // Nil until a generation has completed its assignment.
	generation int32    // The newest generation that has started.
	managed    durable  // Nil unless it is a managed group.
	kind       byte     // The kind of Change that built managed.
	topics     map[model.TopicID]*topicOffsets
	staged     map[Place][]staged
	shares     map[model.ShardID]SharePartition
}

type topicOffsets struct {
	name       string
	partitions map[int32]Offset
}

// NewStore returns an empty store.
func NewStore() *Store {
	return &Store{groups: map[string]*stored{}, transactions: map[string]*txn.State{}}
}

// Apply applies a command of AppendCommand; see meta.Machine. A change that contradicts its group's state is refused,
// together with that group's later changes in the command; other groups are unaffected. The result lists the refusals for
// Coordinator.Applied and is empty if there are none. Only an unreadable command is an error, and it changes nothing.
func (s *Store) Apply(command []byte) ([]byte, error) {
	changes, err := parseCommand(command)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.unlockAndTell()
	var result []byte
	refused := map[string]bool{}
	for i := range changes {
		c := &changes[i]
		if refused[c.Group] && c.kind != kindDeleteTopic && c.kind != kindTransaction && c.kind != kindStageOffset {
			continue
		}
		if err := s.applyLocked(c); err != nil {
			refused[c.Group] = true
			result = refusal{c.Group, err.Error()}.append(result)
		}
	}
	return result, nil
}

func (s *Store) applyLocked(c *Change) error {
	if c.kind != kindDeleteTopic && c.kind != kindTransaction {
		s.watch.note(c.Group)
	}
	switch c.kind {
	case kindPutClassic:
		g := s.groupLocked(c.Group)
		g.classic, g.generation = c.Classic, max(g.generation, c.Classic.Generation)
	case kindPutGeneration:
		g := s.groupLocked(c.Group)
		g.generation = max(g.generation, c.Generation)
	case kindDeleteGroup:
		if g := s.groups[c.Group]; g != nil {
			s.offsets -= g.count()
			s.sharesChanged = s.sharesChanged || len(g.shares) > 0
			delete(s.groups, c.Group)
		}
	case kindPutOffset:
		g, place := s.groupLocked(c.Group), Place{c.Topic, c.TopicName, c.Partition}
		if c.Offset.Mirrored() && g.committedHere(place) {
			break
		}
		s.putOffsetLocked(g, place, c.Offset)
		overtake(g.staged[place])
	case kindStageOffset:
		s.stageLocked(c)
	case kindTransaction:
		s.applyTransactionLocked(c.Transaction)
	case kindDeleteOffset:
		if g := s.groups[c.Group]; g != nil {
			g.dropStaged(c.Topic, c.Partition)
			s.dropLocked(g, c.Topic, c.Partition)
			s.forgetLocked(c.Group, g)
		}
	case kindPutShare:
		s.putShareLocked(c)
	case kindShareCheckpoint:
		s.checkpointShareLocked(c)
	case kindDeleteShares:
		if g := s.groups[c.Group]; g != nil {
			s.dropSharesLocked(g, c.Topic)
			s.forgetLocked(c.Group, g)
		}
	case kindDeleteTopic:
		for id, g := range s.groups {
			if t := g.topics[c.Topic]; t != nil {
				s.offsets -= len(t.partitions)
				delete(g.topics, c.Topic)
				s.watch.note(id)
			} else if len(g.staged) == 0 && len(g.shares) == 0 {
				continue
			}
			g.dropStaged(c.Topic, -1)
			s.dropSharesLocked(g, c.Topic)
			s.forgetLocked(id, g)
		}
	default:
		return s.operateLocked(c)
	}
	return nil
}

func (s *Store) putOffsetLocked(g *stored, p Place, o Offset) {
	t := g.topics[p.Topic]
	if t == nil {
		t = &topicOffsets{name: p.Name, partitions: make(map[int32]Offset)}
		if g.topics == nil {
			g.topics = make(map[model.TopicID]*topicOffsets)
		}
		g.topics[p.Topic] = t
	}
	had := len(t.partitions)
	t.partitions[p.Partition] = o
	s.offsets += len(t.partitions) - had
}

// operateLocked applies an operation on a managed group. The group replaces any group of another kind, and may itself be
// downgraded to a classic one. The offsets stay.
//
// An operation that is refused halfway leaves the group without members: half an operation is unusable, and a rollback
// would cost every operation a copy of the group.
func (s *Store) operateLocked(c *Change) error {
	g := s.groupLocked(c.Group)
	defer s.forgetLocked(c.Group, g)
	k, _ := kindOf(c.kind)
	state := g.managed
	if g.kind != c.kind {
		state = k.newState()
	}
	epoch := state.Epoch()
	if n, err := applySteps(state, c.steps); err != nil {
		if n > 0 && g.kind == c.kind {
			g.managed = k.newState()
			_, emptyErr := applySteps(g.managed, k.empty(epoch+1))
			return errors.Join(err, emptyErr)
		}
		return err
	}
	g.managed, g.kind, g.classic, g.generation = state, c.kind, c.Classic, c.Generation
	if !state.Exists() {
		g.managed, g.kind = nil, 0
	}
	return nil
}

// applySteps returns how many steps were applied before one was refused.
func applySteps(state durable, steps []step) (int, error) {
	for i, s := range steps {
		if err := state.apply(s); err != nil {
			return i, err
		}
	}
	return len(steps), nil
}

func (s *Store) groupLocked(id string) *stored {
	g := s.groups[id]
	if g == nil {
		g = &stored{}
		s.groups[id] = g
	}
	return g
}

func (s *Store) dropLocked(g *stored, topic model.TopicID, partition int32) {
	t := g.topics[topic]
	if t == nil {
		return
	}
	had := len(t.partitions)
	delete(t.partitions, partition)
	s.offsets += len(t.partitions) - had
	if len(t.partitions) == 0 {
		delete(g.topics, topic)
	}
}

// forgetLocked deletes a group that has no state left.
func (s *Store) forgetLocked(id string, g *stored) {
	if g.classic == nil && g.generation == 0 && g.managed == nil && len(g.topics) == 0 && len(g.staged) == 0 && len(g.shares) == 0 {
		delete(s.groups, id)
	}
}

func (g *stored) count() int {
	n := 0
	for _, t := range g.topics {
		n += len(t.partitions)
	}
	return n
}

// Offset returns a committed offset of a topic that exists.
func (s *Store) Offset(group string, topic model.TopicID, partition int32) (Offset, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if g := s.groups[group]; g != nil {
		if t := g.topics[topic]; t != nil {
			o, ok := t.partitions[partition]
			return o, ok
		}
	}
	return Offset{}, false
}

// Committed is a committed offset with its topic and partition.
type Committed struct {
	Topic     model.TopicID
	Name      string
	Partition int32
	Offset
}

// Offsets returns all committed offsets of a group, sorted by topic name and partition.
func (s *Store) Offsets(group string) []Committed {
	s.mu.RLock()
	defer s.mu.RUnlock()
	g := s.groups[group]
	if g == nil {
		return nil
	}
	list := make([]Committed, 0, g.count())
	for id, t := range g.topics {
		for p, o := range t.partitions {
			list = append(list, Committed{Topic: id, Name: t.name, Partition: p, Offset: o})
		}
	}
	slices.SortFunc(list, func(a, b Committed) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), bytes.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Partition, b.Partition))
	})
	return list
}

// EachOffset calls f with every committed offset of a group, in no order. f must not block and must not call the store.
func (s *Store) EachOffset(group string, f func(topic model.TopicID, partition int32, offset int64)) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	g := s.groups[group]
	if g == nil {
		return
	}
	for id, t := range g.topics {
		for p, o := range t.partitions {
			f(id, p, o.Offset)
		}
	}
}

// Sizes returns how many groups and offsets there are.
func (s *Store) Sizes() (groups, offsets int) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return len(s.groups), s.offsets
}

// IDs returns the sorted IDs of all groups in the store.
func (s *Store) IDs() []string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.idsLocked()
}

// has reports whether the store has any state for a group.
func (s *Store) has(group string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.groups[group] != nil
}

// epoch returns a group's kind and its epoch or generation. The kind is 0 for a classic group; both are 0 for an unknown group.
func (s *Store) epoch(group string) (kind byte, epoch int32) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	switch g := s.groups[group]; {
	case g == nil:
		return 0, 0
	case g.managed != nil:
		return g.kind, g.managed.Epoch()
	default:
		return 0, g.generation
	}
}

// kept is the stored state from which a coordinator loads one group.
type kept struct {
	id         string
	generation int32
	classic    *Classic // May be nil. Read-only.
	kind       byte     // The kind of a managed group, or 0.
	steps      []step
}

// all returns the stored state of every group except its offsets, sorted by ID.
func (s *Store) all() []kept {
	s.mu.RLock()
	defer s.mu.RUnlock()
	ids := s.idsLocked()
	list := make([]kept, len(ids))
	for i, id := range ids {
		g := s.groups[id]
		list[i] = kept{id: id, generation: g.generation, classic: g.classic}
		if g.managed != nil {
			list[i].kind, list[i].steps = g.kind, g.managed.steps()
		}
	}
	return list
}

// fetchChecker is a rulesState that validates the member in an OffsetFetch request.
type fetchChecker interface {
	CheckFetch(memberID *string, epoch int32) error
}

// CheckFetch validates the member that fetches a group's offsets, if the group's state is a fetchChecker. Other groups, and
// groups that do not exist, accept any caller.
func (s *Store) CheckFetch(group string, memberID *string, epoch int32) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if g := s.groups[group]; g != nil && g.managed != nil {
		if checker, ok := g.managed.rules().(fetchChecker); ok {
			return checker.CheckFetch(memberID, epoch)
		}
	}
	return nil
}

func (s *Store) idsLocked() []string {
	ids := make([]string, 0, len(s.groups))
	for id := range s.groups {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

// TopicsKept returns the topics for which any group has offsets or share-partitions.
func (s *Store) TopicsKept() []model.TopicID {
	s.mu.RLock()
	defer s.mu.RUnlock()
	kept := map[model.TopicID]bool{}
	for _, g := range s.groups {
		for id := range g.topics {
			kept[id] = true
		}
		for id := range g.shares {
			kept[id.Topic] = true
		}
	}
	list := make([]model.TopicID, 0, len(kept))
	for id := range kept {
		list = append(list, id)
	}
	slices.SortFunc(list, func(a, b model.TopicID) int { return bytes.Compare(a[:], b[:]) })
	return list
}
