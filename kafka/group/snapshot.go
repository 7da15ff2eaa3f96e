package group

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"millrace/engine/model"
	"millrace/internal/fields"
	"millrace/kafka/txn"
)

// Snapshot versions, named by what each adds. Store.Snapshot writes the lowest version that can hold the state, so that nodes
// at a lower feature level get the same bytes.
const (
	snapshotConsumers    byte = 2
	snapshotTransactions byte = 3
	snapshotKinds        byte = 4 // managed groups of every kind, share-partitions

	snapshotVersion = snapshotKinds
)

func (s *Store) snapshotVersionLocked() byte {
	if s.stateEpoch > 0 {
		return snapshotKinds
	}
	for _, g := range s.groups {
		if g.managed != nil && g.kind != kindConsumer {
			return snapshotKinds
		}
	}
	if len(s.transactions) > 0 {
		return snapshotTransactions
	}
	return snapshotConsumers
}

// Snapshot appends the whole state to dst: the same state gives the same bytes.
func (s *Store) Snapshot(dst []byte) ([]byte, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	version := s.snapshotVersionLocked()
	dst = append(dst, version)
	ids := s.idsLocked()
	dst = binary.AppendUvarint(dst, uint64(len(ids)))
	for _, id := range ids {
		dst = appendStored(fields.AppendText(dst, id), s.groups[id], version)
		if version >= snapshotTransactions {
			dst = appendStaged(dst, s.groups[id].staged)
		}
		if version >= snapshotKinds {
			dst = appendShares(dst, s.groups[id])
		}
	}
	if version >= snapshotTransactions {
		dst = s.appendTransactionsLocked(dst)
	}
	if version >= snapshotKinds {
		dst = binary.AppendVarint(dst, s.stateEpoch)
	}
	return dst, nil
}

func appendStored(dst []byte, g *stored, version byte) []byte {
	dst = binary.AppendVarint(dst, int64(g.generation))
	if g.classic == nil {
		dst = append(dst, 0)
	} else {
		dst = appendClassic(append(dst, 1), g.classic)
	}
	if version >= snapshotKinds {
		dst = append(dst, g.kind)
	}
	var steps []step
	if g.managed != nil {
		steps = g.managed.steps()
	}
	dst = appendSteps(dst, steps)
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
		return fmt.Errorf("restore groups: snapshot has version %d, but this build supports 1 to %d: it was written by a newer one",
			version, snapshotVersion)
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
	if version >= snapshotTransactions {
		r.transactions(transactions)
	}
	var stateEpoch int64
	if version >= snapshotKinds {
		stateEpoch = r.Varint()
	}
	if err := r.End(); err != nil {
		return fmt.Errorf("restore groups: %w: %w", ErrMalformed, err)
	}
	s.mu.Lock()
	defer s.unlockAndTell()
	s.stateEpoch, s.sharesChanged = stateEpoch, true
	s.groups, s.offsets, s.transactions = groups, offsets, transactions
	s.watch.noteAll()
	return nil
}

func (r *reader) stored(version byte) (*stored, error) {
	g := &stored{generation: r.Int32()}
	if r.Byte() == 1 {
		g.classic = r.classic()
	}
	change := kindConsumer
	if version >= snapshotKinds {
		change = cmp.Or(r.Byte(), change)
	}
	if version >= snapshotConsumers {
		if steps := r.steps(change); len(steps) > 0 {
			k, _ := kindOf(change)
			g.managed, g.kind = k.newState(), change
			if _, err := applySteps(g.managed, steps); err != nil {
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
	if version >= snapshotTransactions {
		g.staged = r.staged()
	}
	if version >= snapshotKinds {
		g.shares = r.shares()
	}
	return g, nil
}
