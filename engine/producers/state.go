package producers

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"sync/atomic"

	"millrace/engine/logstate"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/txnindex"
)

// BatchesMax is the number of recent batches per producer that are recognized as duplicates when retried. It equals the
// number of requests that an idempotent client may have in flight.
const BatchesMax = 5

// Batch is one append of a producer.
type Batch struct {
	baseSequence, lastSequence int32
	baseOffset, lastOffset     int64
	maxTimestamp               int64
}

// Result returns what the batch was acknowledged with.
func (b *Batch) Result() (baseOffset, lastOffset, maxTimestamp int64) {
	return b.baseOffset, b.lastOffset, b.maxTimestamp
}

// state is a shard's state of one producer. The states form a list ordered from least to most recently active.
type state struct {
	id    int64
	epoch int16
	dirty bool   // changed since the last checkpoint
	saved bool   // the index store may have an entry for it
	bytes uint16 // the memory that is charged to the budget for it
	// retriedAfter is the seconds from seen to the last retry, which keeps the state in use but does not delay its expiry.
	retriedAfter uint16

	seen       int64 // when it last wrote, milliseconds
	opened     int64 // when its latest transaction began, milliseconds; 0 if unknown (checkpoints omit it)
	batches    []Batch
	marker     *lastMarker // nil if the producer has had no marker
	prev, next *state
}

// producerBytes returns the memory of a state: the struct, its place in a map that is half full, its batches and its marker.
func producerBytes(batchCapacity int, marker bool) int64 {
	return int64(80 + 40 + 32*batchCapacity + 32*int(ondisk.BoolByte(marker)))
}

// lastMarker is a producer's last transaction marker. It does not change the producer's epoch or batches, so a truncation that
// removes only the marker has nothing to restore.
type lastMarker struct {
	model.Marker
	epoch  int16 // -1 if the marker was undone or truncated; only its coordinator epoch still applies
	offset int64
	number uint64 // see stateSet.markers
}

// newestEpoch returns the epoch below which the producer is fenced. p may be nil.
func (p *state) newestEpoch() int16 {
	switch {
	case p == nil:
		return -1
	case p.marker != nil:
		return max(p.epoch, p.marker.epoch)
	}
	return p.epoch
}

// cutMarker invalidates the last marker if it is at or above end, and reports whether it did.
func (p *state) cutMarker(end int64) bool {
	if p.marker == nil || p.marker.offset < end {
		return false
	}
	p.marker.epoch = -1
	p.marker.offset = -1
	return true
}

func fencedProducer(id int64, epoch, newest int16) error {
	return fmt.Errorf("%w: producer %d epoch %d, newest %d", ErrInvalidProducerEpoch, id, epoch, newest)
}

// producerUndo holds a producer's state from before an append, so that the append can be undone.
type producerUndo struct {
	offset  int64 // last offset of the append
	id      int64
	existed bool // the producer had a state; only then are the following fields set
	epoch   int16
	count   int8 // how many of batches are used
	seen    int64
	batches [BatchesMax]Batch
}

// stateSet holds a shard's producers. It has no lock of its own; its owner guards it.
type stateSet struct {
	byID       map[int64]*state
	head, tail *state
	dirty      int     // how many states have changed since the last checkpoint
	dropped    []int64 // the ids that the next checkpoint must delete from the index store
	peak       int     // the most states that byID has held

	budget       *Budget // nil if the table is not counted
	bytes        int64
	max          int           // from this many states on, a new one replaces an idle one
	evictedBelow int64         // above the id of every evicted state
	storeEvicted *atomic.Int64 // counts evictions while there is a budget

	transactions *txnindex.Index // a producer with an open transaction is neither expired nor evicted; may be nil
	// markers counts the markers since the table was created, and forgottenMarker is the highest number of any removed
	// producer's marker. Tickets use these numbers instead of offsets, because offsets are reused after a failed write.
	markers, forgottenMarker uint64
}

// lastMarker returns the number of p's last marker, or an upper bound on it. p may be nil.
func (t *stateSet) lastMarker(p *state) uint64 {
	if p != nil && p.marker != nil {
		return p.marker.number
	}
	return t.forgottenMarker
}

// pinned reports whether p has an open transaction, which keeps it from being expired or evicted.
func (t *stateSet) pinned(p *state) bool {
	if t.transactions == nil {
		return false
	}
	_, open := t.transactions.FirstOf(p.id)
	return open
}

// apply updates the producer's state for an append. If undo is not nil, it receives the previous state. It reports whether the
// state is new. A new state may evict another producer's.
func (t *stateSet) apply(a logstate.Append, undo *producerUndo) (added bool) {
	h := a.Header
	now := a.Now
	p := t.byID[h.ProducerID]

	if undo != nil {
		undo.id = h.ProducerID
		undo.existed = p != nil
		if p != nil {
			undo.epoch = p.epoch
			undo.seen = p.seen
			undo.count = int8(copy(undo.batches[:], p.batches))
		}
	}

	added = p == nil
	if added {
		// The leader's admission and recovery have seen to the budget already. For a copied append nobody has.
		t.makeWay(now, a.Submitted || a.Replayed)
		p = t.add(h.ProducerID)
	} else {
		t.unlink(p)
		t.link(p)
	}

	if h.Flags&model.FlagTransactional != 0 && h.Kind == model.KindData && t.transactions != nil {
		// The transaction index may have noted this append already, and then has a transaction that begins with it.
		if first, open := t.transactions.FirstOf(p.id); !open || first == h.BaseOffset {
			p.opened = now
		} else if p.opened == 0 {
			p.opened = p.seen // Checkpoints omit the time. That of the previous batch is the best estimate.
		}
	}

	p.seen = now
	p.retriedAfter = 0
	if h.Kind == model.KindControl {
		t.applyMarker(p, h, a.Stored)
	} else {
		p.applyBatch(h)
	}
	t.mark(p)
	return added
}

// NoteRetry keeps the state of a producer in use while it repeats a batch.
func (t *stateSet) NoteRetry(id, now int64) {
	p := t.byID[id]
	seconds := max(now-p.seen+999, 0) / 1000 // rounded up
	p.retriedAfter = uint16(min(seconds, math.MaxUint16))
}

// applyBatch remembers a batch, so that its retries are recognized. A change of epoch forgets the earlier batches.
func (p *state) applyBatch(h *model.AppendHeader) {
	if p.epoch != h.ProducerEpoch {
		p.epoch = h.ProducerEpoch
		p.batches = p.batches[:0]
	}
	if h.BaseSequence < 0 {
		return
	}

	if n := len(p.batches); n > 0 && notAfter(h.BaseSequence, p.batches[n-1].lastSequence) {
		// The leader had expired the producer. Its new batches must not be mistaken for retries.
		p.batches = p.batches[:0]
	}

	p.push(Batch{
		baseSequence: h.BaseSequence,
		lastSequence: h.LastSequence,
		baseOffset:   h.BaseOffset,
		lastOffset:   h.LastOffset,
		maxTimestamp: h.MaxTimestamp,
	})
}

// applyMarker makes a control append the producer's last marker, which voids its earlier tickets.
func (t *stateSet) applyMarker(p *state, h *model.AppendHeader, stored []byte) {
	m, err := model.ParseMarker(stored)
	if err != nil {
		return
	}

	if p.marker == nil {
		p.marker = new(lastMarker)
	}
	t.markers++
	*p.marker = lastMarker{Marker: m, epoch: h.ProducerEpoch, offset: h.BaseOffset, number: t.markers}
}

// push adds the latest batch. When there are very many producers, most write only one batch, so the full capacity is allocated
// only for the second.
func (p *state) push(b Batch) {
	switch n := len(p.batches); {
	case n == BatchesMax:
		copy(p.batches, p.batches[1:])
		p.batches[n-1] = b
		return
	case n == cap(p.batches) && n > 0:
		grown := make([]Batch, n, BatchesMax)
		copy(grown, p.batches)
		p.batches = grown
	case n == cap(p.batches):
		p.batches = make([]Batch, 0, 1)
	}
	p.batches = append(p.batches, b)
}

// revert undoes an append. Appends must be reverted in the reverse order of apply.
func (t *stateSet) revert(u *producerUndo) {
	p := t.byID[u.id]
	if !u.existed {
		if p != nil {
			t.drop(p)
		}
		return
	}

	if p == nil {
		p = t.add(u.id)
	}
	p.epoch = u.epoch
	p.seen = u.seen
	p.cutMarker(u.offset)
	p.batches = append(p.batches[:0], u.batches[:u.count]...)
	t.mark(p)
}

// Expire removes up to most producers that last wrote before the given time, and returns how many.
func (t *stateSet) Expire(before int64, most int) (n int) {
	for p := t.head; p != nil && p.seen < before && n < most; {
		next := p.next
		if !t.pinned(p) {
			t.drop(p)
			n++
		}
		p = next
	}
	return n
}

func (t *stateSet) add(id int64) *state {
	p := &state{id: id, epoch: -1}
	t.insert(p)
	return p
}

// insert adds p as the most recently active state.
func (t *stateSet) insert(p *state) {
	if t.byID == nil {
		t.byID = make(map[int64]*state)
	}
	t.byID[p.id] = p
	t.peak = max(t.peak, len(t.byID))
	t.link(p)

	p.bytes = uint16(producerBytes(cap(p.batches), p.marker != nil))
	t.charge(int64(p.bytes), 1)
}

// shrunkMin is the number of states below which a table's map is not worth shrinking.
const shrunkMin = 32

// drop removes a state from memory. The next checkpoint removes it from the index store.
func (t *stateSet) drop(p *state) {
	t.forgottenMarker = max(t.forgottenMarker, t.lastMarker(p))
	t.unlink(p)
	delete(t.byID, p.id)
	t.charge(-int64(p.bytes), -1)

	if p.dirty {
		t.dirty--
	}
	if p.saved {
		t.dropped = append(t.dropped, p.id)
	}

	if n := len(t.byID); t.peak >= shrunkMin && n <= t.peak/2 { // A map never gives memory back.
		shrunk := make(map[int64]*state, n)
		maps.Copy(shrunk, t.byID)
		t.byID = shrunk
		t.peak = n
	}
}

// mark schedules p for the next checkpoint, and charges the budget for its current size. It must follow every change of a state.
func (t *stateSet) mark(p *state) {
	if !p.dirty {
		p.dirty = true
		t.dirty++
	}
	if bytes := producerBytes(cap(p.batches), p.marker != nil); bytes != int64(p.bytes) {
		t.charge(bytes-int64(p.bytes), 0)
		p.bytes = uint16(bytes)
	}
}

// takeChanged returns the ids of the states that were changed or removed since its last call. The changed ones are nearly all at the
// end of the list.
func (t *stateSet) takeChanged() (ids []int64) {
	ids = slices.Grow(t.dropped, t.dirty)
	t.dropped = nil

	for p := t.tail; t.dirty > 0; p = p.prev {
		if p.dirty {
			ids = append(ids, p.id)
			p.dirty = false
			p.saved = true
			t.dirty--
		}
	}
	return ids
}

// link puts p at the end of the list, as the most recently active state.
func (t *stateSet) link(p *state) {
	p.prev, p.next = t.tail, nil
	if t.tail != nil {
		t.tail.next = p
	} else {
		t.head = p
	}
	t.tail = p
}

func (t *stateSet) unlink(p *state) {
	if p.prev != nil {
		p.prev.next = p.next
	} else {
		t.head = p.next
	}
	if p.next != nil {
		p.next.prev = p.prev
	} else {
		t.tail = p.prev
	}
	p.prev, p.next = nil, nil
}
