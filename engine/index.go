package engine

import (
	"math"
	"sort"
	"sync"

	"millrace/engine/ondisk"
)

// segmentIndex is the sparse index of a segment, or the part of it that is in memory: all entries at and
// above the position from. Its lock is held for a search or an append in memory only.
type segmentIndex struct {
	mu      sync.Mutex
	entries []ondisk.IndexEntry
	from    int64
	flushed int   // entries[:flushed] are in the index store
	last    int64 // position of the newest entry, in memory or not
	queued  bool  // waits to be flushed
}

// reset makes the index of a segment of which nothing, or everything from its start on, is in memory.
func (x *segmentIndex) reset(complete bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.entries, x.flushed = nil, 0
	x.from, x.last = ondisk.SegmentHeaderSize, ondisk.SegmentHeaderSize
	if !complete {
		x.from, x.last = math.MaxInt64, math.MinInt64/2
	}
}

// add notes an append or block if the last entry is a stride away. It tells whether the segment has to be
// queued for a flush.
func (x *segmentIndex) add(e ondisk.IndexEntry) (queue bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if e.Position-x.last < ondisk.IndexStride {
		return false
	}
	if x.from == math.MaxInt64 {
		x.from = e.Position
	}
	x.entries = append(x.entries, e)
	x.last = e.Position
	queue = !x.queued
	x.queued = true
	return queue
}

// floor returns the last entry at or below offset; ok is false where it may be in the index store only.
func (x *segmentIndex) floor(base, offset int64) (e ondisk.IndexEntry, ok bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	i := sort.Search(len(x.entries), func(i int) bool { return x.entries[i].Offset > offset })
	if i > 0 {
		return x.entries[i-1], true
	}
	return segmentStart(base), x.from == ondisk.SegmentHeaderSize
}

// floorPosition returns the last entry at or below a position.
func (x *segmentIndex) floorPosition(base, position int64) (e ondisk.IndexEntry, ok bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	i := sort.Search(len(x.entries), func(i int) bool { return x.entries[i].Position > position })
	if i > 0 {
		return x.entries[i-1], true
	}
	return segmentStart(base), x.from == ondisk.SegmentHeaderSize
}

// floorTime returns the last entry before which every record is older than ts.
func (x *segmentIndex) floorTime(base, ts int64) (e ondisk.IndexEntry, ok bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	i := sort.Search(len(x.entries), func(i int) bool { return x.entries[i].MaxBefore >= ts })
	if i > 0 {
		return x.entries[i-1], true
	}
	return segmentStart(base), x.from == ondisk.SegmentHeaderSize
}

// segmentStart is the entry that every segment has without storing it.
func segmentStart(base int64) ondisk.IndexEntry {
	return ondisk.IndexEntry{Offset: base, Position: ondisk.SegmentHeaderSize, MaxBefore: ondisk.NoTimestamp}
}

// complete tells whether the whole index is in memory.
func (x *segmentIndex) complete() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.from == ondisk.SegmentHeaderSize
}

// loaded puts entries from the index store, or from a scan, below those in memory.
func (x *segmentIndex) loaded(entries []ondisk.IndexEntry, stored bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.from == ondisk.SegmentHeaderSize {
		return
	}
	n := sort.Search(len(entries), func(i int) bool { return entries[i].Position >= x.from })
	merged := make([]ondisk.IndexEntry, 0, n+len(x.entries))
	merged = append(append(merged, entries[:n]...), x.entries...)
	if stored {
		x.flushed += n
	} else {
		x.flushed = 0
	}
	if len(merged) > 0 {
		x.last = max(x.last, merged[len(merged)-1].Position)
	}
	x.entries, x.from = merged, ondisk.SegmentHeaderSize
}

// unload lets go of the entries if all are in the index store.
func (x *segmentIndex) unload() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.flushed < len(x.entries) {
		return
	}
	x.entries, x.flushed, x.from = nil, 0, math.MaxInt64
}

// truncate drops the entries at and above a position.
func (x *segmentIndex) truncate(position int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	n := sort.Search(len(x.entries), func(i int) bool { return x.entries[i].Position >= position })
	x.entries = x.entries[:n]
	x.flushed = min(x.flushed, n)
}

// unflushed appends the entries to dst that are not in the index store yet, and counts them as flushed;
// unflush takes that back.
func (x *segmentIndex) unflushed(dst []ondisk.IndexEntry) []ondisk.IndexEntry {
	x.mu.Lock()
	defer x.mu.Unlock()
	dst = append(dst, x.entries[x.flushed:]...)
	x.flushed = len(x.entries)
	x.queued = false
	return dst
}

// replace takes over the entries of a scan of the whole segment up to a position. What was added meanwhile,
// between there and the end of what is written, is kept.
func (x *segmentIndex) replace(scan *segmentIndex, scanned, written int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	merged := scan.entries
	for _, e := range x.entries {
		if e.Position >= scanned && e.Position < written {
			merged = append(merged, e)
		}
	}
	x.entries, x.from, x.flushed, x.queued = merged, ondisk.SegmentHeaderSize, 0, true
	x.last = ondisk.SegmentHeaderSize
	if n := len(merged); n > 0 {
		x.last = merged[n-1].Position
	}
}
