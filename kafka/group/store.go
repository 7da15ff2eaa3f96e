package group

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/RaduBerinde/btreemap"

	"millrace/engine/model"
	"millrace/kafka/txn"
)

// Store is the durable state of all groups. It is a state machine of the cluster's Raft group, and safe for concurrent use.
// No change of this release costs more with the number of groups, and no reader holds the lock for more than a slice of them.
type Store struct {
	mu sync.RWMutex
	contents
	watch *Watch // May be nil.
	// parsed is the memory in which Apply decodes. The garbage collector makes a goroutine work in proportion to what it allocates,
	// and this would be most of what the Raft goroutine does allocate.
	parsed []Change

	keptBytes, liveBytes, copyBytes atomic.Int64 // As of the last command, for readers that must not wait.
	copied                          atomic.Bool  // See CountCopy.

	sharesChanged bool // Whether the current change replaced or removed a SharePartition.
	onShareChange []func()
}

// contents is the part of a Store that a snapshot replaces.
type contents struct {
	groups       *groupTree
	transactions txn.Table
	stateEpoch   int64 // The highest SharePartition.StateEpoch assigned so far.
	// version rises with each View. A part of the state that has an older one may be in a view, and is copied before it changes.
	version uint32

	live       map[string]struct{}                // The groups that have members.
	unused     *btreemap.BTreeMap[uint32, string] // The groups without members and data, in the order of their last change.
	lastUnused uint32
	lastExtra  *offsetExtra

	staging     map[stagingKey]map[model.ShardID]struct{} // Where each transaction has staged offsets.
	stagedNodes *btreemap.FreeList[model.ShardID, *stagedList]

	topics       map[model.TopicID]*storedTopic
	stagedTopics topicCounts
	shareTopics  topicCounts
	offsets      int // The number of committed offsets in all groups.
	byKind       [changeKinds]struct{ groups, empty int }
	usage        usage
}

// topicCounts counts entries by their topic.
type topicCounts map[model.TopicID]int

func (c topicCounts) add(topic model.TopicID, n int) {
	c[topic] += n
	if c[topic] == 0 {
		delete(c, topic)
	}
}

// NewStore returns an empty store.
func NewStore() *Store {
	return &Store{contents: contents{
		groups: btreemap.New[string, *stored](treeDegree, strings.Compare), transactions: txn.NewTable(),
		live: map[string]struct{}{}, unused: btreemap.New[uint32, string](treeDegree, cmp.Compare[uint32]),
		topics: map[model.TopicID]*storedTopic{}, stagedTopics: topicCounts{}, shareTopics: topicCounts{},
		staging:     map[stagingKey]map[model.ShardID]struct{}{},
		stagedNodes: btreemap.NewFreeList[model.ShardID, *stagedList](btreemap.DefaultFreeListSize),
	}}
}

// Apply applies a command of AppendCommand; see meta.Machine. A change that contradicts its group's state is refused,
// together with that group's later changes in the command; other groups are unaffected. The result lists the refusals for
// Coordinator.Applied and is empty if there are none. Only an unreadable command is an error, and it changes nothing.
func (s *Store) Apply(command []byte) ([]byte, error) {
	changes, err := parseCommand(s.parsed, command)
	if err != nil {
		return nil, err
	}
	defer clear(changes)
	if len(changes) <= takeMax {
		s.parsed = changes
	}
	s.mu.Lock()
	defer s.unlockAndTell()
	var result []byte
	refused, deleted := map[string]bool{}, map[model.TopicID]bool{}
	for i := range changes {
		switch c := &changes[i]; {
		case c.kind == kindDeleteTopic:
			deleted[c.Topic] = true
			if i+1 == len(changes) || changes[i+1].kind != kindDeleteTopic {
				s.deleteTopicsLocked(deleted)
				clear(deleted)
			}
		case c.kind == kindTransaction:
			s.applyTransactionLocked(c.Transaction)
		case !refused[c.Group] || c.kind == kindStageOffset:
			s.editLocked(c.Group, func(g *stored) { err = s.applyLocked(g, c) })
			if err != nil {
				refused[c.Group] = true
				result = refusal{c.Group, err.Error()}.append(result)
			}
		}
	}
	return result, nil
}

func (s *Store) applyLocked(g *stored, c *Change) error {
	switch c.kind {
	case kindPutClassic:
		g.setClassic(c.Classic)
		g.generation = max(g.generation, c.Classic.Generation)
	case kindReplaceMember:
		return g.replaceMember(c.Position, c.Member)
	case kindPutGeneration:
		g.generation = max(g.generation, c.Generation)
	case kindDeleteGroup:
		all := func(model.TopicID) bool { return true }
		s.dropOffsetsLocked(g)
		s.dropStagedLocked(c.Group, g, all)
		s.dropSharesLocked(g, all)
		g.classic, g.generation, g.managed, g.kind = nil, 0, nil, 0
	case kindPutOffset:
		place := Place{c.Topic, c.TopicName, c.Partition}
		if c.Offset.Mirrored() && g.committedHere(place) {
			break
		}
		s.putOffsetLocked(g, place, c.Offset)
		s.overtakeLocked(c.Group, g, place)
	case kindStageOffset:
		s.stageLocked(g, c)
	case kindDeleteOffset:
		if c.Partition < 0 {
			s.dropStagedLocked(c.Group, g, func(topic model.TopicID) bool { return topic == c.Topic })
		}
		s.setStagedLocked(c.Group, g, Place{Topic: c.Topic, Partition: c.Partition}, nil)
		s.dropOffsetLocked(g, c.Topic, c.Partition)
	case kindPutShare:
		s.putShareLocked(g, c)
	case kindShareCheckpoint:
		g.checkpointShare(c)
	case kindDeleteShares:
		s.dropSharesLocked(g, func(topic model.TopicID) bool { return topic == c.Topic })
	default:
		return g.operate(c)
	}
	return nil
}

// replaceMember puts a static member that has restarted in the place of its former self.
func (g *stored) replaceMember(position int32, m *ClassicMember) error {
	if g.classic == nil || position < 0 || int(position) >= len(g.classic.Members) || g.classic.Members[position].InstanceID != m.InstanceID {
		return errors.New("the stored group has no such static member")
	}
	if g.classic.version != g.version {
		g.setClassic(g.classicCopy())
	}
	old := &g.classic.Members[position]
	if g.classic.Leader == old.ID {
		g.classic.Leader = m.ID
	}
	g.classic.memberBytes += int32(m.bytes() - old.bytes())
	*old = *m
	return nil
}

// operate applies an operation on a managed group. The group replaces any group of another kind, and may itself be
// downgraded to a classic one. The offsets stay.
//
// An operation that is refused halfway leaves the group without members: half an operation is unusable, and a rollback
// would cost every operation a copy of the group.
func (g *stored) operate(c *Change) error {
	k, _ := kindOf(c.kind)
	var state durable
	switch {
	case g.kind != c.kind:
		state = k.newState()
	case g.managed.version != g.version:
		state = g.state().clone()
	default:
		state = g.state()
	}
	epoch := state.Epoch()
	if n, err := applySteps(state, c.steps); err != nil {
		if n > 0 && g.kind == c.kind {
			return errors.Join(err, g.setEmpty(epoch+1))
		}
		return err
	}
	g.setManaged(c.kind, state)
	g.setClassic(c.Classic)
	g.generation = c.Generation
	return nil
}

// setEmpty replaces a managed group by one of the same kind without members.
func (g *stored) setEmpty(epoch int32) error {
	k, _ := kindOf(g.kind)
	state := k.newState()
	_, err := applySteps(state, k.empty(epoch))
	g.setManaged(g.kind, state)
	return err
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

// deleteTopicsLocked applies consecutive changes of kindDeleteTopic in one pass over the groups. Only coordinators of earlier
// releases write them.
func (s *Store) deleteTopicsLocked(topics map[model.TopicID]bool) {
	maps.DeleteFunc(topics, func(id model.TopicID, _ bool) bool { return !s.keepsLocked(id) })
	if len(topics) == 0 {
		return
	}
	deleted := func(id model.TopicID) bool { return topics[id] }
	var ids []string
	for id, g := range s.groups.Ascend(btreemap.Min[string](), btreemap.Max[string]()) {
		if g.refersTo(deleted) {
			ids = append(ids, id)
		}
	}
	for _, id := range ids {
		s.editLocked(id, func(g *stored) {
			for _, p := range slices.Backward(g.placesIn(deleted)) {
				s.dropOffsetLocked(g, p.Topic, p.Partition)
			}
			s.dropStagedLocked(id, g, deleted)
			s.dropSharesLocked(g, deleted)
		})
	}
}
