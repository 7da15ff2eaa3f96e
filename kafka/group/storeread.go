package group

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"github.com/RaduBerinde/btreemap"

	"millrace/engine/model"
)

// Offset returns a committed offset of a topic that exists.
func (s *Store) Offset(group string, topic model.TopicID, partition int32) (Offset, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if g := s.groupLocked(group); g != nil {
		return g.offsets.get(topic, partition)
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
func (s *Store) Offsets(group string) (list []Committed) {
	s.read(group, func(g *stored) {
		list = make([]Committed, 0, g.offsets.count())
		for o := range g.offsets.all() {
			list = append(list, Committed{Topic: o.topic.id, Name: o.topic.name, Partition: o.partition, Offset: o.value()})
		}
	})
	slices.SortFunc(list, func(a, b Committed) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), bytes.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Partition, b.Partition))
	})
	return list
}

// EachOffset calls f with every committed offset of a group, in no order. f must not block and must not call the store.
func (s *Store) EachOffset(group string, f func(topic model.TopicID, partition int32, offset int64)) {
	s.read(group, func(g *stored) {
		for o := range g.offsets.all() {
			f(o.topic.id, o.partition, o.offset)
		}
	})
}

// Overrun is a committed offset beyond the end of its log.
type Overrun struct {
	Group, Topic   string
	Partition      int32
	Offset, LogEnd int64
}

// Overruns returns the first offsets, by group, that are beyond their logs. ends has the log end offsets of topics by partition, and
// -1 where that is unknown.
func (s *Store) Overruns(ends map[model.TopicID][]int64, most int) (list []Overrun) {
	var topic *storedTopic
	var end []int64
	s.each(func(id string, g *stored) {
		for o := range g.offsets.all() {
			if o.topic != topic {
				topic, end = o.topic, ends[o.topic.id]
			}
			if p := int(o.partition); p >= 0 && p < len(end) && end[p] >= 0 && o.offset > end[p] && len(list) < most {
				list = append(list, Overrun{id, topic.name, o.partition, o.offset, end[p]})
			}
		}
	})
	return list
}

// read calls f under the lock if the store has any state for a group, and reports whether it has.
func (s *Store) read(group string, f func(*stored)) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	g := s.groupLocked(group)
	if g != nil {
		f(g)
	}
	return g != nil
}

func (s *Store) has(group string) bool { return s.read(group, func(*stored) {}) }

// Sizes returns how many groups and offsets there are.
func (s *Store) Sizes() (groups, offsets int) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.groups.Len(), s.offsets
}

// scanCostMax ends a slice of a scan, counted in groups, offsets and share-partitions.
const scanCostMax = 16 << 10

// scan calls f under the lock with the groups whose ids are not below from, in order, until it returns false or has had a slice.
// It returns where the next slice begins, if there is one.
func (s *Store) scan(from string, f func(id string, g *stored) bool) (next string, more bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	cost, goOn := 0, true
	for id, g := range s.groups.Ascend(btreemap.GE(from), btreemap.Max[string]()) {
		if !goOn || cost >= scanCostMax {
			return id, true
		}
		cost += 1 + g.offsets.count() + len(g.shares)
		goOn = f(id, g)
	}
	return "", false
}

// each calls f under the lock with all groups in order. Changes may be applied between two calls.
func (s *Store) each(f func(id string, g *stored)) {
	for from, more := "", true; more; {
		from, more = s.scan(from, func(id string, g *stored) bool {
			f(id, g)
			return true
		})
	}
}

// IDs returns the sorted IDs of all groups in the store. It may miss a group that is created during the call.
func (s *Store) IDs() []string {
	groups, _ := s.Sizes()
	ids := make([]string, 0, groups)
	s.each(func(id string, _ *stored) { ids = append(ids, id) })
	return ids
}

// LiveIDs returns the IDs of the groups that have members, in no order.
func (s *Store) LiveIDs() []string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.AppendSeq(make([]string, 0, len(s.live)), maps.Keys(s.live))
}

// epoch returns a group's kind and its epoch or generation. The kind is 0 for a classic group; both are 0 for an unknown group.
func (s *Store) epoch(group string) (kind byte, epoch int32) {
	s.read(group, func(g *stored) {
		kind, epoch = g.kind, g.generation
		if g.managed != nil {
			epoch = g.managed.epoch
		}
	})
	return kind, epoch
}

// kept is the stored state from which a coordinator loads one group.
type kept struct {
	id         string
	generation int32
	classic    *Classic // May be nil.
	kind       byte     // The kind of a managed group, or 0.
	steps      []step
	emptied    int64
}

// kept returns the stored state of a group except its offsets.
func (s *Store) kept(group string) (k kept, ok bool) {
	ok = s.read(group, func(g *stored) {
		k = kept{id: group, generation: g.generation, classic: g.classicCopy()}
		if g.managed != nil {
			k.kind, k.steps, k.emptied = g.kind, g.steps(), g.managed.emptied
		}
	})
	return k, ok
}

// fetchChecker is a rulesState that validates the member in an OffsetFetch request.
type fetchChecker interface {
	CheckFetch(memberID *string, epoch int32) error
}

// CheckFetch validates the member that fetches a group's offsets, if the group's state is a fetchChecker. Other groups, and
// groups that do not exist, accept any caller.
func (s *Store) CheckFetch(group string, memberID *string, epoch int32) (err error) {
	s.read(group, func(g *stored) {
		if g.managed == nil {
			return
		}
		if checker, ok := g.state().rules().(fetchChecker); ok {
			err = checker.CheckFetch(memberID, epoch)
		}
	})
	return err
}

// TopicsKept returns the sorted topics for which any group has offsets, committed or staged, or share-partitions.
func (s *Store) TopicsKept() []model.TopicID {
	s.mu.RLock()
	list := slices.AppendSeq(slices.AppendSeq(slices.Collect(maps.Keys(s.topics)), maps.Keys(s.stagedTopics)), maps.Keys(s.shareTopics))
	s.mu.RUnlock()
	slices.SortFunc(list, func(a, b model.TopicID) int { return bytes.Compare(a[:], b[:]) })
	return slices.Compact(list)
}

// topicsShared returns the topics that have share-partitions.
func (s *Store) topicsShared() []model.TopicID {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Collect(maps.Keys(s.shareTopics))
}

// keeps reports whether a topic is among TopicsKept.
func (s *Store) keeps(topic model.TopicID) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.keepsLocked(topic)
}

func (s *Store) keepsLocked(topic model.TopicID) bool {
	return s.topics[topic] != nil || s.stagedTopics[topic] > 0 || s.shareTopics[topic] > 0
}

// refersTo reports whether the group has offsets, committed or staged, or share-partitions in one of the topics.
func (g *stored) refersTo(topics func(model.TopicID) bool) bool {
	var last *storedTopic
	for o := range g.offsets.all() {
		if o.topic != last && topics(o.topic.id) {
			return true
		}
		last = o.topic
	}
	for p := range g.allStaged() {
		if topics(p.Topic) {
			return true
		}
	}
	for id := range g.shares {
		if topics(id.Topic) {
			return true
		}
	}
	return false
}

// placesIn returns the partitions of the topics for which the group has a committed or a staged offset.
func (g *stored) placesIn(topics func(model.TopicID) bool) (list []Place) {
	for o := range g.offsets.all() {
		if topics(o.topic.id) {
			list = append(list, Place{o.topic.id, o.topic.name, o.partition})
		}
	}
	for p := range g.allStaged() {
		if _, committed := g.offsets.get(p.Topic, p.Partition); topics(p.Topic) && !committed {
			list = append(list, p)
		}
	}
	return list
}
