package engine

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"millrace/engine/indexstore"
	"millrace/engine/logstate"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/txnindex"
)

// keyProducer is the key prefix of producers in the index store. It is followed by the shard id and the producer id (u64).
const keyProducer = 'p'

// journalKept is the largest capacity of the undo journal that an idle shard keeps after a checkpoint.
const journalKept = 8

// journalOwned is the capacity beyond which the undo journal is borrowed from the store. A follower that catches up has thousands of
// appends pending, in one shard after the other.
const journalOwned = 64

// producerLog holds the producers of one shard, and is the logstate.State that keeps them in step with its log. Reset makes it ready.
type producerLog struct {
	producerTable
	dir     *producerDir
	home    producerHome
	journal []producerUndo // one for each pending append of a producer, oldest first

	borrowed *[]producerUndo // holds journal for producerDir.undoJournals, or nil
	owned    []producerUndo  // the shard's own journal meanwhile
}

// producerHome is what a table knows of its shard.
type producerHome struct {
	Shard           model.ShardID
	Store           *indexstore.Store
	Transactions    *txnindex.Index
	CheckpointBytes *atomic.Int64 // counts toward the shard's next checkpoint
}

// Reset makes the table that of an empty log.
func (l *producerLog) Reset(dir *producerDir, home producerHome) {
	l.Clear()
	*l = producerLog{dir: dir, home: home}
	l.budget = dir.opts.Budget
	l.max = dir.opts.StatesMax
	l.storeEvicted = dir.opts.Evicted
	l.transactions = home.Transactions
}

func (l *producerLog) Note(a logstate.Append) {
	if a.Header.ProducerID < 0 {
		return
	}
	var undo *producerUndo
	if a.Pending {
		if len(l.journal) >= journalOwned && l.borrowed == nil {
			l.borrowJournal()
		}
		l.journal = append(l.journal, producerUndo{offset: a.Header.LastOffset})
		undo = &l.journal[len(l.journal)-1]
	}
	if l.apply(a, undo) {
		l.home.CheckpointBytes.Add(l.dir.opts.CheckpointBytes)
	}
}

func (l *producerLog) borrowJournal() {
	if l.borrowed, _ = l.dir.undoJournals.Get().(*[]producerUndo); l.borrowed == nil {
		l.borrowed = new([]producerUndo)
	}
	l.owned, l.journal = l.journal, append((*l.borrowed)[:0], l.journal...)
}

func (l *producerLog) Confirm(end int64) {
	n := 0
	for n < len(l.journal) && l.journal[n].offset < end {
		n++
	}
	l.journal = append(l.journal[:0], l.journal[n:]...)
	if len(l.journal) == 0 && l.borrowed != nil {
		*l.borrowed = l.journal
		l.dir.undoJournals.Put(l.borrowed)
		l.journal, l.borrowed, l.owned = l.owned[:0], nil, nil
	}
}

func (l *producerLog) Undo(end int64) {
	for n := len(l.journal); n > 0 && l.journal[n-1].offset >= end; n-- {
		l.revert(&l.journal[n-1])
		l.journal = l.journal[:n-1]
	}
}

// Trim does nothing: producers outlive their records until they expire (KIP-360).
func (*producerLog) Trim(int64) {}

// Cut restores the last batches below the cut for each producer that loses batches. It reads segments newest first, until it
// has found those batches or they would have expired.
func (l *producerLog) Cut(c *logstate.Cut) func() {
	rewound, incomplete := map[int64]*producerState{}, map[int64]*producerState{}
	for p := l.head; p != nil; p = p.next {
		n := slices.IndexFunc(p.batches, func(b producerBatch) bool { return b.lastOffset >= c.End })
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
	for _, s := range slices.Backward(c.Segments) {
		if len(incomplete) == 0 || !refillProducers(s, incomplete) || s.Created < l.dir.opts.Cutoff() {
			break
		}
	}
	return func() {
		for p := l.head; p != nil; p = p.next {
			if p.cutMarker(c.End) {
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
func refillProducers(s logstate.Segment, incomplete map[int64]*producerState) bool {
	var older producerTable
	ok := s.Replay(func(h model.AppendHeader, _ []byte) {
		p := incomplete[h.ProducerID]
		if p != nil && h.Kind != model.KindControl && (len(p.batches) == 0 || h.LastOffset < p.batches[0].baseOffset) {
			older.apply(logstate.Append{Header: &h}, nil)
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

func (l *producerLog) Checkpoint(c *logstate.Checkpoint) func() {
	if len(l.journal) == 0 && cap(l.journal) > journalKept {
		l.journal = nil
	}
	changed := l.takeChanged()
	c.Packed = make([]byte, 0, len(changed)*(logstate.PackedHeadSize+producerHeadSize+producerBatchSize))
	published := make(map[int64]*producerUndo) // the state before each producer's first pending append
	for i := len(l.journal) - 1; i >= 0; i-- {
		published[l.journal[i].id] = &l.journal[i]
	}
	for _, id := range changed {
		p, marker := l.byID[id], (*lastMarker)(nil)
		if p != nil {
			marker = p.marker // if the marker is still pending, recovery undoes it in cut
		}
		switch u := published[id]; {
		case u != nil && u.existed:
			c.Packed = appendProducer(c.Packed, id, u.epoch, u.seen, u.batches[:u.count], marker)
		case u == nil && p != nil:
			c.Packed = appendProducer(c.Packed, id, p.epoch, p.seen, p.batches, marker)
		default:
			c.Packed = append(binary.BigEndian.AppendUint64(c.Packed, uint64(id)), 0)
		}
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
		p.saved = true
		l.mark(p)
	} else {
		l.dropped = append(l.dropped, id)
	}
}

func (l *producerLog) Inspect() (lines []string) {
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
	producerHeadSize  = 1 + 1 + 2 + 8
	producerBatchSize = 4 + 4 + 3*8
	lastMarkerSize    = 2 + 4 + 8 + 1
)

func producerKey(id int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(id)) }

// appendProducer appends a state as a packed entry.
func appendProducer(dst []byte, id int64, epoch int16, seen int64, batches []producerBatch, m *lastMarker) []byte {
	dst = append(binary.BigEndian.AppendUint64(dst, uint64(id)), 0)
	at := len(dst)
	dst = appendProducerValue(dst, epoch, seen, batches, m)
	dst[at-1] = byte(len(dst) - at)
	return dst
}

func appendProducerValue(dst []byte, epoch int16, seen int64, batches []producerBatch, m *lastMarker) []byte {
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
		dst = append(binary.BigEndian.AppendUint64(dst, uint64(m.offset)), ondisk.BoolByte(m.Commit))
	}
	return dst
}

// parseEntry is parse for a key and its value.
func (p *producerState) parseEntry(key, value []byte) error {
	if len(key) != 8 {
		return fmt.Errorf("producer: %w", ErrCorrupt)
	}
	p.id = int64(binary.BigEndian.Uint64(key))
	return p.parse(value)
}

// parse reads a stored state into p, and reuses the memory of p's batches.
func (p *producerState) parse(value []byte) error {
	be := binary.BigEndian
	p.batches, p.marker = p.batches[:0], nil
	if n := len(value) - lastMarkerSize; n >= producerHeadSize && (n-producerHeadSize)%producerBatchSize == 0 {
		b := value[n:]
		p.marker = &lastMarker{Marker: model.Marker{CoordinatorEpoch: int32(be.Uint32(b[2:])), Commit: b[14] != 0},
			epoch: int16(be.Uint16(b)), offset: int64(be.Uint64(b[6:]))}
		value = value[:n]
	}
	if len(value) < producerHeadSize || value[0] != ondisk.ValueVersion || value[1] > producerBatchesMax ||
		len(value)-producerHeadSize != int(value[1])*producerBatchSize {
		return fmt.Errorf("producer: %w", ErrCorrupt)
	}
	p.epoch = int16(be.Uint16(value[2:]))
	p.seen = int64(be.Uint64(value[4:]))
	for b := value[producerHeadSize:]; len(b) > 0; b = b[producerBatchSize:] {
		p.batches = append(p.batches, producerBatch{
			int32(be.Uint32(b)), int32(be.Uint32(b[4:])),
			int64(be.Uint64(b[8:])), int64(be.Uint64(b[16:])), int64(be.Uint64(b[24:])),
		})
	}
	return nil
}

// batchCapacity returns the capacity that push allocates for n batches.
func batchCapacity(n int) int {
	if n > 1 {
		return producerBatchesMax
	}
	return n
}

// clone copies a state that parse has read.
func (p *producerState) clone() *producerState {
	c := *p
	c.batches = append(make([]producerBatch, 0, batchCapacity(len(p.batches))), p.batches...)
	return &c
}
