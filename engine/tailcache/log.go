package tailcache

import (
	"slices"
	"sort"
	"sync/atomic"

	"millrace/perf"
)

const (
	// bufferBytesMax keeps one huge batch from evicting everything else.
	bufferBytesMax = 3 << 20
	// passedBytesKept is the size up to which the cache also keeps batches that no known reader needs.
	passedBytesKept = 4 << 20
	// reorderMax is how far from the end, in batches, an out-of-order batch may still be inserted.
	reorderMax = 256
	// readBatchesMax bounds the list that Read appends to, and with it the time under the lock.
	readBatchesMax = 8192
	// indexKept is the capacity up to which the index of an empty log is kept for reuse.
	indexKept = 64
)

// Batch holds the bytes that answer a read at Offset. The following read is at Next.
type Batch struct {
	perf.Piece
	Offset, Next int64
	Records      int
}

// Release releases the batches returned by Read and returns the emptied slice.
func Release(batches []Batch) []Batch {
	for i := range batches {
		batches[i].Buffer.Release()
	}
	clear(batches)
	return batches[:0]
}

// Form holds the parameters, besides the records, on which the cached bytes depend. A log caches one form at a time.
type Form struct{ LeaderEpoch, Codec, Level int32 }

// Log is the cached part of one log. Call Init first.
type Log struct {
	cache      *Cache
	stripe     *stripe
	generation atomic.Uint64
	wanted     atomic.Bool

	// Guarded by the stripe's mu.
	form    Form
	entries []*entry // entries[head:] are ordered by offset, with gaps but without overlaps
	head    int
	readTo  int64 // the furthest offset that a reader has reached
	spread  int64 // how far behind readTo readers have been seen, in offsets; halved at each sweep
	sweeps  int64 // the stripe's sweep count when spread was updated
}

// Init ties l to its cache.
func (l *Log) Init(c *Cache) {
	shard := c.logs.Add(1) / 2 // A shard has two logs.
	l.cache = c
	l.stripe = &c.stripes[shard%uint32(len(c.stripes))]
}

// Cache returns the cache that l belongs to.
func (l *Log) Cache() *Cache { return l.cache }

// Wanted reports whether a reader is keeping up, in which case writers should Put their batches. It becomes true with Want or a
// cache hit, and false when a batch that no reader has reached is evicted.
func (l *Log) Wanted() bool { return l.wanted.Load() }

// Want records that a reader has reached offset, near the end of the log, without the cache.
func (l *Log) Want(offset int64) {
	l.stripe.mu.Lock()
	defer l.stripe.mu.Unlock()
	l.wantLocked(offset)
}

func (l *Log) wantLocked(offset int64) {
	l.readTo = max(l.readTo, offset)
	l.wanted.Store(l.cache.limit > 0)
}

// Invalidate drops all batches and invalidates all views. Call it after the records have changed, and before an offset is
// reused.
func (l *Log) Invalidate() {
	l.stripe.mu.Lock()
	defer l.stripe.mu.Unlock()
	l.generation.Add(1)
	l.clearLocked()
}

func (l *Log) clearLocked() {
	for len(l.entries) > 0 {
		l.evictLocked()
	}
	l.readTo = 0
}

// DropBelow evicts the batches that begin below offset.
func (l *Log) DropBelow(offset int64) {
	l.stripe.mu.Lock()
	defer l.stripe.mu.Unlock()
	for len(l.entries) > 0 && l.entries[l.head].Offset < offset {
		l.evictLocked()
	}
}

// dropPassedLocked evicts what all readers have probably passed. The buffers are then reused while they are in the CPU's cache,
// and the budget is left to the logs that need it.
func (l *Log) dropPassedLocked() {
	for len(l.entries) > 0 && l.cache.Bytes.Estimate()-l.cache.lent.Load() > passedBytesKept {
		// A batch counts as passed once it is twice as far behind as readers have been seen.
		behind := l.readTo - l.entries[l.head].Next
		if behind>>1 < l.spread {
			return
		}
		l.evictLocked()
	}
}

// evictLocked drops the batch with the lowest offset. If no reader has reached it, the log is no longer Wanted.
func (l *Log) evictLocked() {
	e := l.entries[l.head]
	if e.Offset >= l.readTo {
		l.wanted.Store(false)
	}

	l.stripe.removeLocked(e)
	l.head++
	if 2*l.head >= len(l.entries) {
		l.entries = slices.Delete(l.entries, 0, l.head)
		l.head = 0
	}
	if len(l.entries) == 0 && cap(l.entries) > indexKept {
		l.entries = nil
	}
}

// searchLocked returns the index of the first batch that ends above offset.
func (l *Log) searchLocked(offset int64) int {
	// The search gallops back from the end: most readers are there, and each older entry that it visits is a miss in the CPU's cache.
	live := l.entries[l.head:]
	for step := 1; ; step *= 2 {
		from := max(len(live)-step, 0)
		if from == 0 || live[from].Next <= offset {
			return l.head + from + sort.Search(len(live)-from, func(i int) bool { return live[from+i].Next > offset })
		}
		live = live[:from]
	}
}

// View gives access to a log until its next Invalidate. Obtain it before reading the log's watermarks or records, or appending,
// so that data that raced with a change is neither stored nor served. The zero View is always invalid.
type View struct {
	Form       Form
	log        *Log
	generation uint64
}

// View returns a view with the zero Form.
func (l *Log) View() View { return View{log: l, generation: l.generation.Load()} }

// Admits reports whether Put could accept batches from a buffer of this size.
func (v *View) Admits(size int) bool {
	return v.log != nil && size <= bufferBytesMax && int64(size)+entryBytes <= v.log.cache.limit
}

// Put offers a batch to the cache, which takes its own reference to the buffer if it keeps the batch. It evicts the oldest batches of
// any log to make room.
func (v *View) Put(b Batch) {
	if !v.Admits(cap(b.Buffer.B)) {
		return
	}

	for {
		done := v.tryPut(b)
		if done {
			return
		}
		evicted := v.log.cache.evictOldest()
		if !evicted {
			return
		}
	}
}

// tryPut stores a batch, or declines it if the view is invalid, or if it overlaps a cached batch or is too far out of order. It returns
// false only if the cache has to make room first. A view of another Form first empties the log.
func (v *View) tryPut(b Batch) bool {
	l := v.log
	l.stripe.mu.Lock()
	defer l.stripe.mu.Unlock()
	if v.generation != l.generation.Load() {
		return true
	}
	if l.form != v.Form {
		l.clearLocked()
		l.form = v.Form
	}

	l.dropPassedLocked()
	i := l.searchLocked(b.Offset)
	if i < len(l.entries) && (l.entries[i].Offset < b.Next || len(l.entries)-i > reorderMax) {
		return true
	}

	added := entryBytes + int64(cap(b.Buffer.B))
	sharesBuffer := i > l.head && l.entries[i-1].Buffer == b.Buffer // A shared buffer is charged to its last batch.
	if sharesBuffer {
		added -= l.entries[i-1].cost - entryBytes
	}
	fits := l.cache.Bytes.TryAdd(added, l.cache.limit)
	if !fits {
		return false
	}

	if sharesBuffer {
		l.entries[i-1].cost = entryBytes
	}
	l.entries = slices.Insert(l.entries, i, l.stripe.addLocked(l, b))
	return true
}

// Run describes the result of Read.
type Run struct {
	Next    int64 // offset after the batches
	Bytes   int
	Refused int // size of the batch at Next if only maxBytes kept it out, else 0
}

// Read appends to dst the consecutive whole batches in [offset, upTo) that fit in maxBytes. There are none unless one begins
// exactly at offset. The caller must Release them. The reader's place is recorded, which decides how long passed batches are kept, and
// a hit makes the log Wanted.
func (v *View) Read(dst []Batch, offset, upTo int64, maxBytes int) ([]Batch, Run) {
	l := v.log
	run := Run{Next: offset}
	if l == nil || l.stripe.oldest.Load() == never {
		return dst, run
	}

	l.stripe.mu.Lock()
	defer l.stripe.mu.Unlock()
	if v.generation != l.generation.Load() || v.Form != l.form {
		return dst, run
	}

	decayed := l.spread >> (l.stripe.sweeps - l.sweeps)
	l.spread = max(decayed, l.readTo-offset)
	l.sweeps = l.stripe.sweeps

	for _, e := range l.entries[l.searchLocked(offset):] {
		if e.Offset != run.Next || e.Next > upTo || len(dst) >= readBatchesMax {
			break
		}
		if run.Bytes+e.Len() > maxBytes {
			run.Refused = e.Len()
			break
		}

		e.Buffer.Retain()
		dst = append(dst, e.Batch)
		run.Next = e.Next
		run.Bytes += e.Len()
	}

	if run.Bytes > 0 {
		l.wantLocked(run.Next)
	}
	return dst, run
}
