package group

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"iter"
	"slices"

	"github.com/RaduBerinde/btreemap"

	"millrace/engine/model"
	"millrace/internal/fields"
	"millrace/kafka/txn"
)

// The store also holds the transactional ids and the offsets that their transactions have staged, so that one change both
// commits a transaction and makes its offsets visible. One group may have thousands of open transactions, so neither the end of
// one nor the first change after a View visits the offsets of the others.

// staged is an offset that waits for the end of its transaction.
type staged struct {
	transaction string
	offset      Offset
	overtaken   bool // Whether a later offset has been committed, so this one must not be applied.
}

// stagedList holds a partition's staged offsets in write order. A view may have it, so it is replaced and never changed.
type stagedList struct {
	topicName string
	offsets   []staged
}

// stagedTree holds the staged offsets of a group.
type stagedTree = btreemap.BTreeMap[model.ShardID, *stagedList]

// stagingKey names the offsets that one transaction has staged in one group.
type stagingKey struct{ transaction, group string }

const stagedDegree = 8

func compareShards(a, b model.ShardID) int {
	return cmp.Or(bytes.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Partition, b.Partition))
}

// stagedIn returns a partition's staged offsets, which are read-only.
func (g *stored) stagedIn(p Place) []staged {
	if list := g.stagedList(model.ShardID{Topic: p.Topic, Partition: p.Partition}); list != nil {
		return list.offsets
	}
	return nil
}

func (g *stored) stagedList(id model.ShardID) (list *stagedList) {
	if g.staged != nil {
		_, list, _ = g.staged.Get(id)
	}
	return list
}

// allStaged yields the partitions that have staged offsets, in order.
func (g *stored) allStaged() iter.Seq2[Place, []staged] {
	return func(yield func(Place, []staged) bool) {
		if g.staged == nil {
			return
		}
		for id, list := range g.staged.Ascend(btreemap.Min[model.ShardID](), btreemap.Max[model.ShardID]()) {
			if !yield(Place{id.Topic, list.topicName, id.Partition}, list.offsets) {
				return
			}
		}
	}
}

func (s *Store) applyTransactionLocked(c *txn.Change) {
	state := s.transactions.Apply(c)
	if state == nil || !c.Phase.Decided() {
		return
	}
	for _, id := range state.Groups() {
		s.editLocked(id, func(g *stored) { s.endStagedLocked(id, g, c.ID, c.Phase == txn.PrepareCommit) })
	}
}

// stageLocked stages an offset. An offset whose transaction is not open is dropped, because nothing would ever commit or abort it.
func (s *Store) stageLocked(g *stored, c *Change) {
	if t := s.transactions.Get(c.TransactionalID); t == nil || t.Phase != txn.Ongoing {
		return
	}
	place := Place{c.Topic, c.TopicName, c.Partition}
	others := slices.DeleteFunc(slices.Clone(g.stagedIn(place)), func(o staged) bool { return o.transaction == c.TransactionalID })
	s.setStagedLocked(c.Group, g, place, append(others, staged{transaction: c.TransactionalID, offset: c.Offset}))
}

func (s *Store) endStagedLocked(group string, g *stored, transaction string, commit bool) {
	for id := range s.staging[stagingKey{transaction, group}] {
		old := g.stagedList(id)
		place := Place{id.Topic, old.topicName, id.Partition}
		i := slices.IndexFunc(old.offsets, func(o staged) bool { return o.transaction == transaction })
		rest := slices.Concat(old.offsets[:i], old.offsets[i+1:])
		if commit && !old.offsets[i].overtaken {
			s.putOffsetLocked(g, place, old.offsets[i].offset)
			overtake(rest[:i])
		}
		s.setStagedLocked(group, g, place, rest)
	}
}

// overtakeLocked keeps the staged offsets of a partition from replacing the one that has just been committed.
func (s *Store) overtakeLocked(group string, g *stored, place Place) {
	if list := slices.Clone(g.stagedIn(place)); list != nil {
		overtake(list)
		s.setStagedLocked(group, g, place, list)
	}
}

func overtake(list []staged) {
	for i := range list {
		list[i].overtaken = true
	}
}

// setStagedLocked replaces a partition's staged offsets, and takes ownership of the new ones.
func (s *Store) setStagedLocked(group string, g *stored, place Place, offsets []staged) {
	id := model.ShardID{Topic: place.Topic, Partition: place.Partition}
	if old := g.stagedList(id); old != nil {
		s.countStagedLocked(group, id, old, -1)
	}
	if len(offsets) > 0 {
		if g.staged == nil {
			g.staged = btreemap.NewWithFreeList(stagedDegree, compareShards, s.stagedNodes)
		}
		list := &stagedList{place.Name, offsets}
		g.staged.ReplaceOrInsert(id, list)
		s.countStagedLocked(group, id, list, 1)
	} else if g.staged != nil {
		if g.staged.Delete(id); g.staged.Len() == 0 {
			g.staged = nil
		}
	}
}

// countStagedLocked adds a list to the totals and to Store.staging, or with a sign of -1 removes it.
func (s *Store) countStagedLocked(group string, id model.ShardID, list *stagedList, sign int) {
	s.stagedTopics.add(id.Topic, sign*len(list.offsets))
	for _, o := range list.offsets {
		s.usage.live += sign * (stagedBytes + textBytes(list.topicName) + textBytes(o.transaction) + textBytes(o.offset.Metadata))
		key := stagingKey{o.transaction, group}
		partitions := s.staging[key]
		if partitions == nil {
			partitions = map[model.ShardID]struct{}{}
			s.staging[key] = partitions
			s.usage.live += mapBytes
		}
		if sign > 0 {
			partitions[id] = struct{}{}
		} else if delete(partitions, id); len(partitions) == 0 {
			delete(s.staging, key)
			s.usage.live -= mapBytes
		}
	}
}

// dropStagedLocked drops the offsets that a group has staged in some topics.
func (s *Store) dropStagedLocked(group string, g *stored, topics func(model.TopicID) bool) {
	var places []Place
	for p := range g.allStaged() {
		if topics(p.Topic) {
			places = append(places, p)
		}
	}
	for _, p := range places {
		s.setStagedLocked(group, g, p, nil)
	}
}

// Unstable reports whether an open transaction has staged an offset for a partition.
func (s *Store) Unstable(group string, place Place) (unstable bool) {
	s.read(group, func(g *stored) { unstable = g.stagedIn(place) != nil })
	return unstable
}

func (s *Store) hasStaged(group string) (has bool) {
	s.read(group, func(g *stored) { has = g.staged != nil })
	return has
}

// allTransactions returns the state of every transactional ID, which later changes do not reach.
func (s *Store) allTransactions() txn.Table {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.transactions.Clone()
}

func appendStaged(dst []byte, g *stored) []byte {
	if g.staged == nil {
		return append(dst, 0)
	}
	dst = binary.AppendUvarint(dst, uint64(g.staged.Len()))
	for p, offsets := range g.allStaged() {
		dst = binary.AppendVarint(fields.AppendText(append(dst, p.Topic[:]...), p.Name), int64(p.Partition))
		dst = binary.AppendUvarint(dst, uint64(len(offsets)))
		for _, o := range offsets {
			dst = fields.AppendBool(appendOffset(fields.AppendText(dst, o.transaction), &o.offset), o.overtaken)
		}
	}
	return dst
}

func (r *reader) staged(s *Store, group string, g *stored) {
	for range r.Count(len(model.TopicID{}) + 3) {
		place := Place{r.ID(), r.Text(), r.Int32()}
		var offsets []staged
		for range r.Count(7) {
			offsets = append(offsets, staged{r.Text(), r.offset(), r.Bool()})
		}
		s.setStagedLocked(group, g, place, offsets)
	}
}
