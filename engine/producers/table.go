package producers

import (
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"millrace/engine/indexstore"
	"millrace/engine/logstate"
	"millrace/engine/model"
	"millrace/engine/txnindex"
)

// journalKept is the largest capacity of the undo journal that an idle shard keeps after a checkpoint.
const journalKept = 8

// journalOwned is the capacity beyond which the undo journal is borrowed from the store. A follower that catches up has thousands of
// appends pending, in one shard after the other.
const journalOwned = 64

// Table holds the producers of one shard, and is the logstate.State that keeps them in step with its log. Reset makes it ready.
type Table struct {
	stateSet
	dir     *Directory
	home    Home
	journal []producerUndo // one for each pending append of a producer, oldest first

	borrowed *[]producerUndo // the item of Directory.undoJournals whose memory journal uses, or nil
	owned    []producerUndo  // the shard's own journal, set aside while one is borrowed
}

// Home is what a table knows of its shard.
type Home struct {
	Shard           model.ShardID
	Store           *indexstore.Store
	Transactions    *txnindex.Index
	CheckpointBytes *atomic.Int64 // counts toward the shard's next checkpoint
}

// Reset makes the table that of an empty log.
func (l *Table) Reset(dir *Directory, home Home) {
	l.Clear()
	*l = Table{dir: dir, home: home}
	l.budget = dir.opts.Budget
	l.max = dir.opts.StatesMax
	l.storeEvicted = dir.opts.Evicted
	l.transactions = home.Transactions
}

// Note applies an append to its producer's state. For one that is not written yet, it saves the previous state for Undo. A new state
// brings the shard's next checkpoint nearer.
func (l *Table) Note(a logstate.Append) {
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

	added := l.apply(a, undo)
	if added {
		l.home.CheckpointBytes.Add(l.dir.opts.CheckpointBytes)
	}
}

// borrowJournal moves the undo journal into memory from the directory's pool. Confirm gives that back once no append is pending.
func (l *Table) borrowJournal() {
	l.borrowed, _ = l.dir.undoJournals.Get().(*[]producerUndo)
	if l.borrowed == nil {
		l.borrowed = new([]producerUndo)
	}
	l.owned = l.journal
	l.journal = append((*l.borrowed)[:0], l.journal...)
}

// Confirm drops the undo entries of the appends below end, which are published. A borrowed journal goes back to the pool once it is
// empty.
func (l *Table) Confirm(end int64) {
	n := 0
	for n < len(l.journal) && l.journal[n].offset < end {
		n++
	}
	l.journal = append(l.journal[:0], l.journal[n:]...)

	if len(l.journal) == 0 && l.borrowed != nil {
		*l.borrowed = l.journal
		l.dir.undoJournals.Put(l.borrowed)
		l.journal = l.owned[:0]
		l.borrowed = nil
		l.owned = nil
	}
}

// Undo implements logstate.State.
func (l *Table) Undo(end int64) {
	for n := len(l.journal); n > 0 && l.journal[n-1].offset >= end; n-- {
		l.revert(&l.journal[n-1])
		l.journal = l.journal[:n-1]
	}
}

// Trim does nothing: producers outlive their records until they expire (KIP-360).
func (*Table) Trim(int64) {}

// Cut restores the last batches below the cut for each producer that loses batches. It reads segments newest first, until it has found
// those batches or they would have expired. It changes nothing until the returned function is called, under the shard's lock.
func (l *Table) Cut(c *logstate.Cut) func() {
	rewound := map[int64]*state{}    // the state after the cut, of each producer that loses batches
	incomplete := map[int64]*state{} // the rewound states that may have older batches in the log
	for p := l.head; p != nil; p = p.next {
		kept := slices.IndexFunc(p.batches, func(b Batch) bool { return b.lastOffset >= c.End })
		if kept < 0 {
			continue
		}
		rewound[p.id] = &state{epoch: p.epoch, batches: slices.Clone(p.batches[:kept])}

		// If the history is not full and begins at sequence 0, it already covers the whole producer epoch.
		wholeEpoch := len(p.batches) < BatchesMax && p.batches[0].baseSequence == 0
		backToOlderEpoch := kept == 0 && p.epoch > 0
		if !wholeEpoch || backToOlderEpoch {
			incomplete[p.id] = rewound[p.id]
		}
	}

	for _, s := range slices.Backward(c.Segments) {
		if len(incomplete) == 0 {
			break
		}
		readable := refillProducers(s, incomplete)
		if !readable || s.Created < l.dir.opts.Cutoff() {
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
			case len(to.batches) == 0: // Only the marker remains.
				p.epoch = -1
				p.batches = nil
				l.mark(p)
			default:
				p.epoch = to.epoch
				p.batches = to.batches
				l.mark(p)
			}
		}
	}
}

// refillProducers prepends a segment's batches to the incomplete producers, and removes those from the map that need no
// older ones. It reports whether the segment could be read.
func refillProducers(s logstate.Segment, incomplete map[int64]*state) bool {
	var older stateSet
	ok := s.Replay(func(h model.AppendHeader, _ []byte) {
		p := incomplete[h.ProducerID]
		if p == nil || h.Kind == model.KindControl {
			return
		}
		if len(p.batches) == 0 || h.LastOffset < p.batches[0].baseOffset {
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
			p.epoch = found.epoch
			p.batches = all[max(len(all)-BatchesMax, 0):]
		}

		fromZero := len(p.batches) > 0 && p.batches[0].baseSequence == 0
		wholeEpoch := fromZero || p.epoch != found.epoch
		if wholeEpoch || len(p.batches) == BatchesMax {
			delete(incomplete, id)
		}
	}
	return true
}

// Checkpoint packs the producers that have changed or were removed since the last one into c. A producer with pending appends is saved
// as it was before them. The returned function marks them as unsaved again, for a checkpoint that is not committed.
func (l *Table) Checkpoint(c *logstate.Checkpoint) func() {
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
		p := l.byID[id]
		var marker *lastMarker
		if p != nil {
			marker = p.marker // If the marker is still pending, recovery undoes it in Cut.
		}
		switch u := published[id]; {
		case u != nil && u.existed:
			c.Packed = appendProducer(c.Packed, id, u.epoch, u.seen, u.batches[:u.count], marker)
		case u == nil && p != nil:
			c.Packed = appendProducer(c.Packed, id, p.epoch, p.seen, p.batches, marker)
		default: // The producer was removed, or has nothing but pending appends.
			c.Packed = appendDeletion(c.Packed, id)
		}
	}

	// The pending appends are left to the next checkpoint.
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
func (l *Table) markUnsaved(id int64) {
	if p := l.byID[id]; p != nil {
		p.saved = true
		l.mark(p)
	} else {
		l.dropped = append(l.dropped, id)
	}
}

// Inspect implements logstate.State.
func (l *Table) Inspect() (lines []string) {
	for _, id := range slices.Sorted(maps.Keys(l.byID)) {
		p := l.byID[id]
		for _, b := range p.batches {
			lines = append(lines, fmt.Sprintf("producer %d epoch %d: sequences %d-%d at offset %d", id, p.epoch,
				b.baseSequence, b.lastSequence, b.baseOffset))
		}
	}
	return lines
}
