package group

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"maps"
	"slices"

	"millrace/engine/model"
	"millrace/internal/fields"
	"millrace/kafka/txn"
)

// The store also holds the transactional ids and the offsets that their transactions have staged, so that one change both
// commits a transaction and makes its offsets visible.

// staged is an offset that waits for the end of its transaction.
type staged struct {
	transaction string
	offset      Offset
	overtaken   bool // Whether a later offset has been committed, so this one must not be applied.
}

func (s *Store) applyTransactionLocked(c *txn.Change) {
	state := s.transactions.Apply(c)
	if state == nil || !c.Phase.Decided() {
		return
	}
	for _, id := range state.Groups() {
		s.editLocked(id, func(g *stored) { s.endStagedLocked(g, c.ID, c.Phase == txn.PrepareCommit) })
	}
}

// stageLocked stages an offset, keeping each partition's staged offsets in write order. An offset whose transaction is not open
// is dropped, because nothing would ever commit or abort it.
func (s *Store) stageLocked(g *stored, c *Change) {
	if t := s.transactions.Get(c.TransactionalID); t == nil || t.Phase != txn.Ongoing {
		return
	}
	s.editStagedLocked(g, Place{c.Topic, c.TopicName, c.Partition}, func(list []staged) []staged {
		others := slices.DeleteFunc(list, func(o staged) bool { return o.transaction == c.TransactionalID })
		return append(others, staged{transaction: c.TransactionalID, offset: c.Offset})
	})
}

func (s *Store) endStagedLocked(g *stored, transaction string, commit bool) {
	for place, list := range g.staged {
		i := slices.IndexFunc(list, func(o staged) bool { return o.transaction == transaction })
		if i < 0 {
			continue
		}
		if commit && !list[i].overtaken {
			s.putOffsetLocked(g, place, list[i].offset)
			overtake(list[:i])
		}
		s.editStagedLocked(g, place, func(list []staged) []staged { return slices.Delete(list, i, i+1) })
	}
}

// editStagedLocked lets edit change a partition's staged offsets in place and return them.
func (s *Store) editStagedLocked(g *stored, place Place, edit func([]staged) []staged) {
	count := func(list []staged, sign int) {
		s.stagedTopics.add(place.Topic, sign*len(list))
		for _, o := range list {
			s.usage.live += sign * (stagedBytes + textBytes(place.Name) + textBytes(o.transaction) + textBytes(o.offset.Metadata))
		}
	}
	count(g.staged[place], -1)
	list := edit(g.staged[place])
	count(list, 1)
	if g.staged == nil {
		g.staged = map[Place][]staged{}
	}
	g.staged[place] = list
	if len(list) == 0 {
		delete(g.staged, place)
	}
	if len(g.staged) == 0 {
		g.staged = nil
	}
}

func overtake(list []staged) {
	for i := range list {
		list[i].overtaken = true
	}
}

func (s *Store) dropStagedLocked(g *stored, drops func(Place) bool) {
	for place := range g.staged {
		if drops(place) {
			s.editStagedLocked(g, place, func([]staged) []staged { return nil })
		}
	}
}

// Unstable reports whether an open transaction has staged an offset for a partition.
func (s *Store) Unstable(group string, place Place) (unstable bool) {
	s.read(group, func(g *stored) { unstable = len(g.staged[place]) > 0 })
	return unstable
}

func (s *Store) hasStaged(group string) (has bool) {
	s.read(group, func(g *stored) { has = len(g.staged) > 0 })
	return has
}

// allTransactions returns the state of every transactional ID, which later changes do not reach.
func (s *Store) allTransactions() txn.Table {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.transactions.Clone()
}

func appendStaged(dst []byte, all map[Place][]staged) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(all)))
	for _, p := range slices.SortedFunc(maps.Keys(all), func(a, b Place) int {
		return cmp.Or(bytes.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Partition, b.Partition))
	}) {
		dst = binary.AppendVarint(fields.AppendText(append(dst, p.Topic[:]...), p.Name), int64(p.Partition))
		dst = binary.AppendUvarint(dst, uint64(len(all[p])))
		for _, o := range all[p] {
			dst = fields.AppendBool(appendOffset(fields.AppendText(dst, o.transaction), &o.offset), o.overtaken)
		}
	}
	return dst
}

func (r *reader) staged(s *Store, g *stored) {
	for range r.Count(len(model.TopicID{}) + 3) {
		s.editStagedLocked(g, Place{r.ID(), r.Text(), r.Int32()}, func(list []staged) []staged {
			for range r.Count(7) {
				list = append(list, staged{r.Text(), r.offset(), r.Bool()})
			}
			return list
		})
	}
}
