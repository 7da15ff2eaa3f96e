package sparseindex

import (
	"math"
	"sort"
	"sync"
	"sync/atomic"

	"millrace/engine/ondisk"
)

const (
	// unloaded is Index.from while memory holds no part of the index.
	unloaded = math.MaxInt64
	// lastUnknown is an Index.last so low that Add accepts any entry, but not so low that the distance to it overflows.
	lastUnknown = math.MinInt64 / 2
)

// Index is the in-memory part of a segment's sparse index: all entries at or above the position from. Its lock is held
// only for in-memory searches and appends.
type Index struct {
	mu      sync.Mutex
	entries []ondisk.IndexEntry
	from    int64
	flushed int   // entries[:flushed] are in the index store
	last    int64 // position of the newest entry, in memory or not
	queued  bool  // queued at the indexer
	purges  bool  // what the index store has under the segment's name must go before entries are stored

	pins atomic.Int32
}

// Pin keeps the entries in memory until Unpin. Without it, they could be unloaded before the index store has them, or before the
// reader who has loaded them is done.
func (x *Index) Pin() { x.pins.Add(1) }

// Unpin ends one Pin.
func (x *Index) Unpin() { x.pins.Add(-1) }

// Pins returns the number of pins that have not ended.
func (x *Index) Pins() int32 { return x.pins.Load() }

// Reset empties the in-memory index. If complete is true, the index is being built from the segment's start; otherwise its
// entries have yet to be loaded.
func (x *Index) Reset(complete bool) {
	x.mu.Lock()
	defer x.mu.Unlock()

	x.entries = nil
	x.flushed = 0
	if complete {
		x.from = ondisk.SegmentHeaderSize
		x.last = ondisk.SegmentHeaderSize
	} else {
		x.from = unloaded
		x.last = lastUnknown
	}
}

// Add adds an entry for an append or block, if it is at least IndexStride past the previous entry. It reports whether the
// caller must queue the segment at the indexer.
func (x *Index) Add(e ondisk.IndexEntry) (queue bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if e.Position-x.last < ondisk.IndexStride {
		return false
	}

	if x.from == unloaded {
		x.from = e.Position
	}
	x.entries = append(x.entries, e)
	x.last = e.Position

	queue = !x.queued
	x.queued = true
	return queue
}

// Purge marks the segment's stored entries for deletion at the indexer's next flush. They may be those of an earlier segment with the
// same number, which a power cut has lost. It reports whether the caller must queue the segment at the indexer.
func (x *Index) Purge() (queue bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	queue = !x.queued
	x.queued = true
	x.purges = true
	return queue
}

// Floor returns the last entry at or below offset, in a segment whose base offset is base. ok is false if that entry may exist only in
// the index store.
func (x *Index) Floor(base, offset int64) (e ondisk.IndexEntry, ok bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	i := sort.Search(len(x.entries), func(i int) bool { return x.entries[i].Offset > offset })
	if i > 0 {
		return x.entries[i-1], true
	}
	return segmentStart(base), x.from == ondisk.SegmentHeaderSize
}

// FloorPosition is like Floor, but returns the last entry at or below a position.
func (x *Index) FloorPosition(base, position int64) (e ondisk.IndexEntry, ok bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	i := sort.Search(len(x.entries), func(i int) bool { return x.entries[i].Position > position })
	if i > 0 {
		return x.entries[i-1], true
	}
	return segmentStart(base), x.from == ondisk.SegmentHeaderSize
}

// FloorTime is like Floor, but returns the last entry before which every record is older than ts.
func (x *Index) FloorTime(base, ts int64) (e ondisk.IndexEntry, ok bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	i := sort.Search(len(x.entries), func(i int) bool { return x.entries[i].MaxBefore >= ts })
	if i > 0 {
		return x.entries[i-1], true
	}
	return segmentStart(base), x.from == ondisk.SegmentHeaderSize
}

// segmentStart returns the implicit first index entry of a segment.
func segmentStart(base int64) ondisk.IndexEntry {
	return ondisk.IndexEntry{Offset: base, Position: ondisk.SegmentHeaderSize, MaxBefore: ondisk.NoTimestamp}
}

// Complete reports whether the whole index is in memory.
func (x *Index) Complete() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.from == ondisk.SegmentHeaderSize
}

// Prepend completes the index with those of entries that precede the ones in memory. stored says whether they came from the index
// store rather than from a scan.
func (x *Index) Prepend(entries []ondisk.IndexEntry, stored bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.from == ondisk.SegmentHeaderSize {
		return
	}

	n := sort.Search(len(entries), func(i int) bool { return entries[i].Position >= x.from })
	merged := make([]ondisk.IndexEntry, 0, n+len(x.entries))
	merged = append(merged, entries[:n]...)
	merged = append(merged, x.entries...)

	if stored {
		x.flushed += n
	} else {
		x.flushed = 0
	}
	if len(merged) > 0 {
		x.last = max(x.last, merged[len(merged)-1].Position)
	}
	x.entries = merged
	x.from = ondisk.SegmentHeaderSize
}

// Unload frees the in-memory entries if all of them are in the index store, and they are not pinned.
func (x *Index) Unload() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.flushed < len(x.entries) || x.purges || x.pins.Load() > 0 {
		return
	}

	x.entries = nil
	x.flushed = 0
	x.from = unloaded
}

// Truncate drops the entries at and above a position.
func (x *Index) Truncate(position int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	n := sort.Search(len(x.entries), func(i int) bool { return x.entries[i].Position >= position })
	x.entries = x.entries[:n]
	x.flushed = min(x.flushed, n)
}

// TakeUnflushed appends to dst the entries that are not in the index store yet, and marks them as flushed. If purges is true, the
// caller must first delete the segment's stored entries.
func (x *Index) TakeUnflushed(dst []ondisk.IndexEntry) (_ []ondisk.IndexEntry, purges bool) {
	x.mu.Lock()
	defer x.mu.Unlock()

	dst = append(dst, x.entries[x.flushed:]...)
	x.flushed = len(x.entries)
	purges = x.purges
	x.purges = false
	x.queued = false
	return dst, purges
}

// Replace installs the entries of a scan that covered the segment up to the position scanned. Entries that were added in the
// meantime, between scanned and written, are kept. The caller must then queue the segment at the indexer.
func (x *Index) Replace(found []ondisk.IndexEntry, scanned, written int64) {
	x.mu.Lock()
	defer x.mu.Unlock()

	merged := found
	for _, e := range x.entries {
		if e.Position >= scanned && e.Position < written {
			merged = append(merged, e)
		}
	}

	x.entries = merged
	x.from = ondisk.SegmentHeaderSize
	x.last = ondisk.SegmentHeaderSize
	if n := len(merged); n > 0 {
		x.last = merged[n-1].Position
	}

	// The stored entries are to be replaced too.
	x.flushed = 0
	x.purges = true
	x.queued = true
}

// TakeEntries ends the use of an index that a scan has built and never shared, and returns its entries for Replace.
func (x *Index) TakeEntries() []ondisk.IndexEntry {
	entries := x.entries
	x.entries = nil
	return entries
}
