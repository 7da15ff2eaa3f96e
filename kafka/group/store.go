package group

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"

	"millrace/engine/model"
	"millrace/kafka/group/consumer"
	"millrace/kafka/txn"
	"millrace/perf/fields"
)

// The versions of Store.Snapshot. Version 1 had no groups of the consumer protocol. Version 3 is written only while there is a
// transactional id, so that programs of a lower feature level get the same bytes.
const (
	snapshotWithoutTransactions byte = 2
	snapshotVersion             byte = 3
)

// Store is the durable state of all groups: a machine of the cluster's Raft group. Apply, Snapshot and Restore
// belong to one goroutine; everything else may be called from anywhere.
type Store struct {
	mu      sync.RWMutex
	groups  map[string]*stored
	offsets int // of all groups

	transactions map[string]*txn.State
	watch        *Watch // nil: none
}

// stored is what is kept of one group.
type stored struct {
	classic    *Classic        // nil: no generation ever got its assignment
	generation int32           // the newest that has begun
	consumer   *consumer.State // of the consumer protocol; nil: it is none of these
	topics     map[model.TopicID]*topicOffsets
	staged     map[Place][]staged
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
	defer s.mu.Unlock()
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
	case kindConsumer:
		return s.applyConsumerLocked(c)
	case kindDeleteGroup:
		if g := s.groups[c.Group]; g != nil {
			s.offsets -= g.count()
			delete(s.groups, c.Group)
		}
	case kindPutOffset:
		g, place := s.groupLocked(c.Group), Place{c.Topic, c.TopicName, c.Partition}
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
	case kindDeleteTopic:
		for id, g := range s.groups {
			if t := g.topics[c.Topic]; t != nil {
				s.offsets -= len(t.partitions)
				delete(g.topics, c.Topic)
				s.watch.note(id)
			} else if len(g.staged) == 0 {
				continue
			}
			g.dropStaged(c.Topic, -1)
			s.forgetLocked(id, g)
		}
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

// applyConsumerLocked applies an operation on a group of the consumer protocol, which takes the place of a classic
// one, and may give way to one. The offsets stay.
//
// An operation that is refused halfway leaves the group without members: half an operation is unusable, and a rollback
// would cost every operation a copy of the group.
func (s *Store) applyConsumerLocked(c *Change) error {
	g := s.groupLocked(c.Group)
	defer s.forgetLocked(c.Group, g)
	state := g.consumer
	if state == nil {
		state = &consumer.State{}
	}
	epoch := state.Epoch()
	for i, change := range c.Consumer {
		if err := state.Apply(change); err != nil {
			if i > 0 && g.consumer != nil {
				g.consumer = consumer.EmptyState(epoch + 1)
			}
			return err
		}
	}
	if !state.Exists() {
		state = nil
	}
	g.consumer, g.classic, g.generation = state, c.Classic, c.Generation
	return nil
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

// forgetLocked drops a group of which nothing is left.
func (s *Store) forgetLocked(id string, g *stored) {
	if g.classic == nil && g.generation == 0 && g.consumer == nil && len(g.topics) == 0 && len(g.staged) == 0 {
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

// Committed is one committed offset with its place.
type Committed struct {
	Topic     model.TopicID
	Name      string
	Partition int32
	Offset
}

// Offsets returns all that a group has committed, by topic name and partition.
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

// IDs returns the ids of all groups that anything is kept of, in order.
func (s *Store) IDs() []string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.idsLocked()
}

// has tells whether anything is kept of a group.
func (s *Store) has(group string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.groups[group] != nil
}

// epoch returns a group's epoch or generation, 0 if it has neither.
func (s *Store) epoch(group string) int32 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	switch g := s.groups[group]; {
	case g == nil:
		return 0
	case g.consumer != nil:
		return g.consumer.Epoch()
	default:
		return g.generation
	}
}

// kept is what a coordinator begins with of one group.
type kept struct {
	id         string
	generation int32
	classic    *Classic          // may be nil; not to be changed
	consumer   []consumer.Change // of the consumer protocol, else nil
}

// all returns what is kept of every group but for the offsets, by id.
func (s *Store) all() []kept {
	s.mu.RLock()
	defer s.mu.RUnlock()
	ids := s.idsLocked()
	list := make([]kept, len(ids))
	for i, id := range ids {
		g := s.groups[id]
		list[i] = kept{id: id, generation: g.generation, classic: g.classic}
		if g.consumer != nil {
			list[i].consumer = g.consumer.Changes()
		}
	}
	return list
}

// CheckFetch judges who fetches offsets of a group: see consumer.State. Groups of the classic protocol, and those
// that do not exist, take anybody.
func (s *Store) CheckFetch(group string, memberID *string, epoch int32) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if g := s.groups[group]; g != nil && g.consumer != nil {
		return g.consumer.CheckFetch(memberID, epoch)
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

// TopicsKept returns the topics that any group has offsets of.
func (s *Store) TopicsKept() []model.TopicID {
	s.mu.RLock()
	defer s.mu.RUnlock()
	kept := map[model.TopicID]bool{}
	for _, g := range s.groups {
		for id := range g.topics {
			kept[id] = true
		}
	}
	list := make([]model.TopicID, 0, len(kept))
	for id := range kept {
		list = append(list, id)
	}
	slices.SortFunc(list, func(a, b model.TopicID) int { return bytes.Compare(a[:], b[:]) })
	return list
}

// Snapshot appends the whole state to dst: the same state gives the same bytes.
func (s *Store) Snapshot(dst []byte) ([]byte, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	version := snapshotWithoutTransactions
	if len(s.transactions) > 0 {
		version = snapshotVersion
	}
	dst = append(dst, version)
	ids := s.idsLocked()
	dst = binary.AppendUvarint(dst, uint64(len(ids)))
	for _, id := range ids {
		if dst = appendStored(fields.AppendText(dst, id), s.groups[id]); version == snapshotVersion {
			dst = appendStaged(dst, s.groups[id].staged)
		}
	}
	if version == snapshotVersion {
		dst = s.appendTransactionsLocked(dst)
	}
	return dst, nil
}

func appendStored(dst []byte, g *stored) []byte {
	dst = binary.AppendVarint(dst, int64(g.generation))
	if g.classic == nil {
		dst = append(dst, 0)
	} else {
		dst = appendClassic(append(dst, 1), g.classic)
	}
	var changes []consumer.Change
	if g.consumer != nil {
		changes = g.consumer.Changes()
	}
	dst = appendConsumer(dst, changes)
	topics := make([]model.TopicID, 0, len(g.topics))
	for id := range g.topics {
		topics = append(topics, id)
	}
	slices.SortFunc(topics, func(a, b model.TopicID) int { return bytes.Compare(a[:], b[:]) })
	dst = binary.AppendUvarint(dst, uint64(len(topics)))
	for _, id := range topics {
		t := g.topics[id]
		dst = fields.AppendText(append(dst, id[:]...), t.name)
		partitions := make([]int32, 0, len(t.partitions))
		for p := range t.partitions {
			partitions = append(partitions, p)
		}
		slices.Sort(partitions)
		dst = binary.AppendUvarint(dst, uint64(len(partitions)))
		for _, p := range partitions {
			o := t.partitions[p]
			dst = appendOffset(binary.AppendVarint(dst, int64(p)), &o)
		}
	}
	return dst
}

// Restore replaces the state by that of a snapshot.
func (s *Store) Restore(snapshot []byte) error {
	r := reader{fields.New(snapshot)}
	version := r.Byte()
	if r.Err() == nil && (version < 1 || version > snapshotVersion) {
		return fmt.Errorf("restore groups: version %d (this program knows 1 to %d): it was written by a newer one", version, snapshotVersion)
	}
	groups, offsets := make(map[string]*stored), 0
	for range r.Count(4) {
		id := r.Text()
		g, err := r.stored(version)
		if err != nil {
			return fmt.Errorf("restore group %q: %w", id, err)
		}
		groups[id] = g
		offsets += g.count()
	}
	transactions := map[string]*txn.State{}
	if version > snapshotWithoutTransactions {
		r.transactions(transactions)
	}
	if err := r.End(); err != nil {
		return fmt.Errorf("restore groups: %w: %w", ErrMalformed, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.groups, s.offsets, s.transactions = groups, offsets, transactions
	s.watch.noteAll()
	return nil
}

func (r *reader) stored(version byte) (*stored, error) {
	g := &stored{generation: r.Int32()}
	if r.Byte() == 1 {
		g.classic = r.classic()
	}
	if version >= 2 {
		for _, c := range r.consumer() {
			if g.consumer == nil {
				g.consumer = &consumer.State{}
			}
			if err := g.consumer.Apply(c); err != nil {
				return nil, err
			}
		}
	}
	for range r.Count(len(model.TopicID{}) + 2) {
		topic := r.ID()
		t := &topicOffsets{name: r.Text(), partitions: make(map[int32]Offset)}
		for range r.Count(6) {
			p := r.Int32()
			t.partitions[p] = r.offset()
		}
		if g.topics == nil {
			g.topics = make(map[model.TopicID]*topicOffsets)
		}
		g.topics[topic] = t
	}
	if version > snapshotWithoutTransactions {
		g.staged = r.staged()
	}
	return g, nil
}
