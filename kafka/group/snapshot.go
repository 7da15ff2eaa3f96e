package group

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/RaduBerinde/btreemap"

	"millrace/engine/model"
	"millrace/internal/fields"
	"millrace/kafka/txn"
)

// Snapshot versions, named by what each adds. Store.View writes the lowest version that can hold the state, so that nodes
// at a lower feature level get the same bytes.
const (
	snapshotConsumers    byte = 2
	snapshotTransactions byte = 3
	snapshotKinds        byte = 4 // managed groups of every kind, share-partitions

	snapshotVersion = snapshotKinds
)

func (s *Store) snapshotVersionLocked() byte {
	switch {
	case s.stateEpoch > 0 || s.byKind[0].groups+s.byKind[kindConsumer].groups < s.groups.Len():
		return snapshotKinds
	case s.transactions.Len() > 0:
		return snapshotTransactions
	}
	return snapshotConsumers
}

// View returns the snapshot of the current state, which later changes do not reach; see meta.Machine. Taking it costs the same
// at any size, and the same state gives the same bytes.
func (s *Store) View() io.WriterTo {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.version++
	version, groups, transactions, stateEpoch := s.snapshotVersionLocked(), s.groups.Clone(), s.transactions.Clone(), s.stateEpoch
	return fields.View(func(w *fields.Writer) {
		w.B = binary.AppendUvarint(append(w.B, version), uint64(groups.Len()))
		for id, g := range groups.Ascend(btreemap.Min[string](), btreemap.Max[string]()) {
			w.B = appendStored(fields.AppendText(w.B, id), g, version)
			if !w.Spill() {
				return
			}
		}
		if version >= snapshotTransactions {
			transactions.Write(w)
		}
		if version >= snapshotKinds {
			w.B = binary.AppendVarint(w.B, stateEpoch)
		}
	})
}

func appendStored(dst []byte, g *stored, version byte) []byte {
	dst = binary.AppendVarint(dst, int64(g.generation))
	if g.classic == nil {
		dst = append(dst, 0)
	} else {
		dst = appendClassic(append(dst, 1), &g.classic.Classic)
	}
	if version >= snapshotKinds {
		dst = append(dst, g.kind)
	}
	switch {
	case g.managed == nil:
		dst = appendSteps(dst, nil)
	case g.managed.state == nil:
		dst = append(dst, g.managed.encoded...)
	default:
		dst = appendSteps(dst, g.steps())
	}
	dst = appendOffsets(dst, g.offsets)
	if version >= snapshotTransactions {
		dst = appendStaged(dst, g)
	}
	if version >= snapshotKinds {
		dst = appendShares(dst, g)
	}
	return dst
}

// appendOffsets appends a list of topics, each with its list of offsets.
func appendOffsets(dst []byte, offsets offsetList) []byte {
	counts := make([]uint64, 0, 16)
	var topic *storedTopic
	for o := range offsets.all() {
		if o.topic != topic {
			topic, counts = o.topic, append(counts, 0)
		}
		counts[len(counts)-1]++
	}
	dst, topic = binary.AppendUvarint(dst, uint64(len(counts))), nil
	for o := range offsets.all() {
		if o.topic != topic {
			dst = binary.AppendUvarint(fields.AppendText(append(dst, o.topic.id[:]...), o.topic.name), counts[0])
			topic, counts = o.topic, counts[1:]
		}
		value := o.value()
		dst = appendOffset(binary.AppendVarint(dst, int64(o.partition)), &value)
	}
	return dst
}

// Load decodes a snapshot without touching the store, and returns the function that makes it the store's state; see meta.Machine.
// No budget applies here: a state of any size opens.
func (s *Store) Load(snapshot []byte) (install func(), err error) {
	r := reader{fields.New(snapshot)}
	version := r.Byte()
	if r.Err() == nil && (version < 1 || version > snapshotVersion) {
		return nil, fmt.Errorf("restore groups: snapshot has version %d, but this build supports 1 to %d: it was written by a newer one",
			version, snapshotVersion)
	}
	loaded := NewStore() // Nobody else has it, so it needs no lock.
	last := ""
	for i := range r.Count(4) {
		id := r.Text()
		if i > 0 && id <= last {
			r.Fail(errors.New("groups are out of order"))
			break
		}
		last = id
		loaded.editLocked(id, func(g *stored) { err = r.stored(loaded, id, g, version) })
		if err != nil {
			return nil, fmt.Errorf("restore group %q: %w", id, err)
		}
	}
	if version >= snapshotTransactions {
		loaded.transactions = txn.ParseTable(&r.Reader)
	}
	if version >= snapshotKinds {
		loaded.stateEpoch = r.Varint()
	}
	if err := r.End(); err != nil {
		return nil, fmt.Errorf("restore groups: %w: %w", ErrMalformed, err)
	}
	return func() {
		s.mu.Lock()
		defer s.unlockAndTell()
		s.contents, s.sharesChanged = loaded.contents, true
		s.watch.noteAll()
	}, nil
}

// stored reads what appendStored wrote into a group of s.
func (r *reader) stored(s *Store, id string, g *stored, version byte) error {
	g.generation = r.Int32()
	if r.Byte() == 1 {
		g.setClassic(r.classic())
	}
	change := kindConsumer
	if version >= snapshotKinds {
		change = cmp.Or(r.Byte(), change)
	}
	if version >= snapshotConsumers {
		if steps := r.steps(change); len(steps) > 0 {
			k, _ := kindOf(change)
			state := k.newState()
			if _, err := applySteps(state, steps); err != nil {
				return err
			}
			g.setManaged(change, state)
		}
	}
	r.offsets(s, g)
	if version >= snapshotTransactions {
		r.staged(s, id, g)
	}
	if version >= snapshotKinds {
		r.shares(s, g)
	}
	return nil
}

// offsets reads what appendOffsets wrote. They come in order, so each page is made once.
func (r *reader) offsets(s *Store, g *stored) {
	var buffer [pageOffsetsMax]storedOffset
	page, last := buffer[:0], storedOffset{}
	addPage := func() {
		g.offsets = append(g.offsets, offsetPage{offsets: fitted(page, 0)})
		s.usage.kept += g.offsets[len(g.offsets)-1].bytes()
		page = page[:0]
	}
	for range r.Count(len(model.TopicID{}) + 2) {
		place := Place{Topic: r.ID(), Name: r.Text()}
		for range r.Count(6) {
			partition, o := r.Int32(), r.offset()
			if last.topic != nil && last.compare(&place.Topic, partition) >= 0 {
				r.Fail(errors.New("offsets are out of order"))
			}
			last = storedOffset{s.holdTopicLocked(place), s.extraLocked(o, nil), o.Offset, o.Committed, partition, o.LeaderEpoch}
			if page = append(page, last); len(page) == pageOffsetsMax {
				addPage()
			}
		}
	}
	if len(page) > 0 {
		addPage()
	}
}
