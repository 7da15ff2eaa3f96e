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
	if c.Delete {
		delete(s.transactions, c.ID)
		return
	}
	state := s.transactions[c.ID]
	if state == nil {
		state = new(txn.State)
		s.transactions[c.ID] = state
	}
	state.Apply(c)
	if !c.Phase.Decided() {
		return
	}
	for _, id := range state.Groups() {
		if g := s.groups[id]; g != nil {
			s.endStagedLocked(g, c.ID, c.Phase == txn.PrepareCommit)
			s.forgetLocked(id, g)
			s.watch.note(id)
		}
	}
}

// stageLocked stages an offset, keeping each partition's staged offsets in write order. An offset whose transaction is not open
// is dropped, because nothing would ever commit or abort it.
func (s *Store) stageLocked(c *Change) {
	if t := s.transactions[c.TransactionalID]; t == nil || t.Phase != txn.Ongoing {
		return
	}
	g, place := s.groupLocked(c.Group), Place{c.Topic, c.TopicName, c.Partition}
	if g.staged == nil {
		g.staged = map[Place][]staged{}
	}
	others := slices.DeleteFunc(g.staged[place], func(o staged) bool { return o.transaction == c.TransactionalID })
	g.staged[place] = append(others, staged{transaction: c.TransactionalID, offset: c.Offset})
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
		g.staged[place] = slices.Delete(list, i, i+1)
		if len(list) == 1 {
			delete(g.staged, place)
		}
	}
}

func overtake(list []staged) {
	for i := range list {
		list[i].overtaken = true
	}
}

// dropStaged removes the staged offsets of one partition, or of the whole topic if partition is -1.
func (g *stored) dropStaged(topic model.TopicID, partition int32) {
	maps.DeleteFunc(g.staged, func(p Place, _ []staged) bool { return p.Topic == topic && (partition < 0 || p.Partition == partition) })
}

// Unstable reports whether an open transaction has staged an offset for a partition.
func (s *Store) Unstable(group string, place Place) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	g := s.groups[group]
	return g != nil && len(g.staged[place]) > 0
}

func (s *Store) hasStaged(group string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	g := s.groups[group]
	return g != nil && len(g.staged) > 0
}

// allTransactions returns the state of every transactional ID, sorted by ID.
func (s *Store) allTransactions() []txn.Change {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.transactionsLocked()
}

func (s *Store) transactionsLocked() (list []txn.Change) {
	for _, id := range slices.Sorted(maps.Keys(s.transactions)) {
		list = append(list, s.transactions[id].Whole())
	}
	return list
}

func (s *Store) appendTransactionsLocked(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(s.transactions)))
	for _, c := range s.transactionsLocked() {
		dst = c.Append(dst)
	}
	return dst
}

func (r *reader) transactions(into map[string]*txn.State) {
	for range r.Count(2) {
		c := txn.ParseChange(&r.Reader)
		into[c.ID] = new(txn.State)
		into[c.ID].Apply(c)
	}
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

func (r *reader) staged() (all map[Place][]staged) {
	for range r.Count(len(model.TopicID{}) + 3) {
		if all == nil {
			all = map[Place][]staged{}
		}
		place := Place{r.ID(), r.Text(), r.Int32()}
		for range r.Count(7) {
			all[place] = append(all[place], staged{r.Text(), r.offset(), r.Bool()})
		}
	}
	return all
}
