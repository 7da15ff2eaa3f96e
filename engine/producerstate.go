package engine

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"millrace/engine/indexstore"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// keyProducer is the key prefix of producers in the index store. It is followed by the shard id and the producer id (u64).
const keyProducer = 'p'

// journalKept is the largest capacity of the undo journal that an idle shard keeps after a checkpoint.
const journalKept = 8

// producerLog is the logState that keeps the shard's producerTable in step with the log.
type producerLog struct {
	*producerTable
	store   *Store
	journal []producerUndo // one for each pending append of a producer, oldest first
}

func openProducers(sh *Shard) logState {
	sh.producers = producerTable{max: sh.store.opts.ProducersMax, transactions: &sh.transactions.transactionTable}
	return &producerLog{producerTable: &sh.producers, store: sh.store}
}

func (l *producerLog) note(a notedAppend) {
	if a.header.ProducerID < 0 {
		return
	}
	var undo *producerUndo
	if a.pending {
		l.journal = append(l.journal, producerUndo{offset: a.header.LastOffset})
		undo = &l.journal[len(l.journal)-1]
	}
	l.apply(a.header, a.stored, a.now, undo)
}

func (*producerLog) place(*segment, int64, *entry, []byte) {}

func (l *producerLog) confirm(end int64) {
	n := 0
	for n < len(l.journal) && l.journal[n].offset < end {
		n++
	}
	l.journal = append(l.journal[:0], l.journal[n:]...)
}

func (l *producerLog) undo(end int64) {
	for n := len(l.journal); n > 0 && l.journal[n-1].offset >= end; n-- {
		l.revert(&l.journal[n-1])
		l.journal = l.journal[:n-1]
	}
}

// trim does nothing: producers outlive their records until they expire (KIP-360).
func (*producerLog) trim(int64) {}

// cut restores the last batches below the cut for each producer that loses batches. It reads segments newest first, until it
// has found those batches or they would have expired.
func (l *producerLog) cut(c *logCut) func() {
	rewound, incomplete := map[int64]*producerState{}, map[int64]*producerState{}
	for p := l.head; p != nil; p = p.next {
		n := slices.IndexFunc(p.batches, func(b producerBatch) bool { return b.lastOffset >= c.end })
		if n < 0 {
			continue
		}
		rewound[p.id] = &producerState{epoch: p.epoch, batches: slices.Clone(p.batches[:n])}
		// If the history is not full and begins at sequence 0, it already covers the whole producer epoch.
		whole := len(p.batches) < producerBatchesMax && p.batches[0].baseSequence == 0
		if !whole || n == 0 && p.epoch > 0 {
			incomplete[p.id] = rewound[p.id]
		}
	}
	for _, s := range slices.Backward(c.segments) {
		if len(incomplete) == 0 || !refillProducers(c, s, incomplete) || s.created < l.store.producerCutoff() {
			break
		}
	}
	return func() {
		for p := l.head; p != nil; p = p.next {
			if p.cutMarker(c.end) {
				l.mark(p)
			}
		}
		for id, to := range rewound {
			switch p := l.byID[id]; {
			case p == nil: // expired meanwhile
			case len(to.batches) == 0 && p.marker == nil:
				l.drop(p)
			case len(to.batches) == 0:
				p.epoch, p.batches = -1, nil
				l.mark(p)
			default:
				p.epoch, p.batches = to.epoch, to.batches
				l.mark(p)
			}
		}
	}
}

// refillProducers prepends a segment's batches to the incomplete producers, and removes those from the map that need no
// older ones. It reports whether the segment could be read.
func refillProducers(c *logCut, s *segment, incomplete map[int64]*producerState) bool {
	var older producerTable
	ok := c.replay(s, func(h model.AppendHeader, _ []byte) {
		p := incomplete[h.ProducerID]
		if p != nil && h.Kind != model.KindControl && (len(p.batches) == 0 || h.LastOffset < p.batches[0].baseOffset) {
			older.apply(&h, nil, 0, nil)
		}
	})
	if !ok {
		return false
	}
	for id, found := range older.byID {
		p := incomplete[id]
		if len(p.batches) == 0 || p.epoch == found.epoch {
			all := append(found.batches, p.batches...)
			p.epoch, p.batches = found.epoch, all[max(len(all)-producerBatchesMax, 0):]
		}
		if n := len(p.batches); p.epoch != found.epoch || n == producerBatchesMax || n > 0 && p.batches[0].baseSequence == 0 {
			delete(incomplete, id)
		}
	}
	return true
}

// producerCutoff returns the time, in milliseconds, before which a producer's last append counts as expired.
func (s *Store) producerCutoff() int64 {
	return s.clock.Earliest(s.opts.Now()) - s.upkeep.Load().ProducerExpiration.Milliseconds()
}

func (l *producerLog) checkpoint(c *stateCheckpoint) func() {
	if len(l.journal) == 0 && cap(l.journal) > journalKept {
		l.journal = nil
	}
	changed := append(l.dropped, l.dirty...)
	l.dropped, l.dirty = nil, nil
	published := make(map[int64]*producerUndo) // the state before each producer's first pending append
	for i := len(l.journal) - 1; i >= 0; i-- {
		published[l.journal[i].id] = &l.journal[i]
	}
	for _, id := range changed {
		e := indexstore.StateEntry{Key: binary.BigEndian.AppendUint64(nil, uint64(id))}
		p, marker := l.byID[id], (*lastMarker)(nil)
		if p != nil {
			p.dirty, marker = false, p.marker // if the marker is still pending, recovery undoes it in cut
		}
		if u := published[id]; u != nil {
			if u.existed {
				e.Value = appendProducerValue(nil, u.epoch, u.seen, u.batches[:u.count], marker)
			}
		} else if p != nil {
			e.Value = appendProducerValue(nil, p.epoch, p.seen, p.batches, marker)
		}
		c.entries = append(c.entries, e)
	}
	for id := range published {
		l.markUnsaved(id)
	}
	return func() {
		for _, id := range changed {
			l.markUnsaved(id)
		}
	}
}

// markUnsaved makes the next checkpoint write or delete a producer.
func (l *producerLog) markUnsaved(id int64) {
	if p := l.byID[id]; p != nil {
		l.mark(p)
	} else {
		l.dropped = append(l.dropped, id)
	}
}

func (l *producerLog) load(c *stateCheckpoint) (err error) {
	saved := make([]producerState, len(c.entries))
	for i, e := range c.entries {
		saved[i], err = parseProducer(e.Key, e.Value)
		if err != nil {
			return err
		}
	}
	slices.SortFunc(saved, func(a, b producerState) int { return cmp.Compare(a.seen, b.seen) })
	for _, from := range saved {
		p := l.add(from.id)
		p.epoch, p.seen, p.batches, p.marker = from.epoch, from.seen, from.batches, from.marker
	}
	return nil
}

func (l *producerLog) inspect() (lines []string) {
	for _, id := range slices.Sorted(maps.Keys(l.byID)) {
		p := l.byID[id]
		for _, b := range p.batches {
			lines = append(lines, fmt.Sprintf("producer %d epoch %d: sequences %d-%d at offset %d", id, p.epoch,
				b.baseSequence, b.lastSequence, b.baseOffset))
		}
	}
	return lines
}

const (
	producerBatchSize = 4 + 4 + 3*8
	lastMarkerSize    = 2 + 4 + 8 + 1
)

func appendProducerValue(dst []byte, epoch int16, seen int64, batches []producerBatch, m *lastMarker) []byte {
	dst = slices.Grow(dst, 12+len(batches)*producerBatchSize)
	dst = append(dst, ondisk.ValueVersion, byte(len(batches)))
	dst = binary.BigEndian.AppendUint16(dst, uint16(epoch))
	dst = binary.BigEndian.AppendUint64(dst, uint64(seen))
	for _, b := range batches {
		dst = binary.BigEndian.AppendUint32(dst, uint32(b.baseSequence))
		dst = binary.BigEndian.AppendUint32(dst, uint32(b.lastSequence))
		dst = binary.BigEndian.AppendUint64(dst, uint64(b.baseOffset))
		dst = binary.BigEndian.AppendUint64(dst, uint64(b.lastOffset))
		dst = binary.BigEndian.AppendUint64(dst, uint64(b.maxTimestamp))
	}
	if m != nil {
		dst = binary.BigEndian.AppendUint16(dst, uint16(m.epoch))
		dst = binary.BigEndian.AppendUint32(dst, uint32(m.CoordinatorEpoch))
		dst = append(binary.BigEndian.AppendUint64(dst, uint64(m.offset)), byteOf(m.Commit))
	}
	return dst
}

// parseProducer reads a producer's state.
func parseProducer(rest, value []byte) (p producerState, err error) {
	be := binary.BigEndian
	if n := len(value) - lastMarkerSize; n >= 12 && (n-12)%producerBatchSize == 0 {
		b := value[n:]
		p.marker = &lastMarker{Marker: model.Marker{CoordinatorEpoch: int32(be.Uint32(b[2:])), Commit: b[14] != 0},
			epoch: int16(be.Uint16(b)), offset: int64(be.Uint64(b[6:]))}
		value = value[:n]
	}
	if len(rest) != 8 || len(value) < 12 || value[0] != ondisk.ValueVersion || value[1] > producerBatchesMax ||
		len(value)-12 != int(value[1])*producerBatchSize {
		return p, fmt.Errorf("producer: %w", ErrCorrupt)
	}
	p.id = int64(be.Uint64(rest))
	p.epoch = int16(be.Uint16(value[2:]))
	p.seen = int64(be.Uint64(value[4:]))
	for b := value[12:]; len(b) > 0; b = b[producerBatchSize:] {
		p.batches = append(p.batches, producerBatch{
			int32(be.Uint32(b)), int32(be.Uint32(b[4:])),
			int64(be.Uint64(b[8:])), int64(be.Uint64(b[16:])), int64(be.Uint64(b[24:])),
		})
	}
	return p, nil
}
