package engine

import (
	"sync"
	"sync/atomic"

	"millrace/engine/indexstore"
	"millrace/engine/ondisk"
)

// segment is one file of a shard's log. What readers use is atomic; the fields of the writer belong to
// whoever appends to the shard: its writer, or a holder of its exclusive section.
type segment struct {
	shard      *Shard
	number     uint64
	generation uint32
	base       int64 // offset of the first record
	epoch      int32 // leader epoch when it was made
	created    int64 // milliseconds
	path       string
	gap        bool // stands in for a lost segment; set by recovery

	// Readers may see [SegmentHeaderSize, published) and the offsets [base, next). published is stored
	// before next.
	published atomic.Int64
	next      atomic.Int64
	// maxTimestamp is the largest timestamp of what is published, math.MinInt64 where there is nothing, and
	// maxTimestampBase the base offset of the first append that has it.
	maxTimestamp     atomic.Int64
	maxTimestampBase atomic.Int64
	lastWritten      atomic.Int64 // time of the last append, milliseconds
	firstWritten     atomic.Int64 // time of the first append since the file was opened, 0: none
	sealed           atomic.Bool
	removed          atomic.Bool // no longer part of the log

	synced      atomic.Int64 // bytes known to be durable
	anchored    atomic.Bool  // the file's directory entry is durable
	inherited   atomic.Bool  // what waits for a sync was all written before the start
	recorded    atomic.Bool  // as sealed in the index store
	allocated   atomic.Int64 // end of the preallocated space
	allocating  atomic.Bool  // waits for the preallocator
	dirtyBytes  atomic.Int64 // its part of Metrics.DirtyBytes
	writtenBack atomic.Int64 // writeback was started up to here
	writingBack atomic.Bool  // waits for that
	handle      atomic.Pointer[handle]
	pin         atomic.Int32 // unpinned, pinned or evicting
	syncs       int          // under way; guarded by the store's syncEnded
	opening     sync.Mutex   // held by who opens the file; never taken on an event loop
	index       segmentIndex

	// The writer's.
	written     atomic.Int64 // end of what is written, published or not
	staleEnd    int64        // a failed write may have left bytes up to here
	tail        int64        // where the next append goes, written or not
	writtenNext int64        // offset after the last written record
	previous    *segment     // the active one before it
	mustRoll    bool         // nothing may be appended: what follows the end is not understood
	unsynced    bool         // in the shard's list; guarded by the shard's mu

	unsyncedOrder atomic.Int64 // when the oldest bytes that wait for a sync came, counted by the cache
}

func newSegment(sh *Shard, h *ondisk.SegmentHeader, path string) *segment {
	s := &segment{
		shard: sh, number: h.Number, generation: h.Generation, base: h.BaseOffset,
		epoch: h.LeaderEpoch, created: h.Created, path: path,
	}
	s.published.Store(ondisk.SegmentHeaderSize)
	s.written.Store(ondisk.SegmentHeaderSize)
	s.next.Store(h.BaseOffset)
	s.tail, s.writtenNext = ondisk.SegmentHeaderSize, h.BaseOffset
	s.maxTimestamp.Store(ondisk.NoTimestamp)
	s.maxTimestampBase.Store(-1)
	s.lastWritten.Store(h.Created)
	return s
}

// empty tells whether nothing is published in the segment.
func (s *segment) empty() bool { return s.published.Load() == ondisk.SegmentHeaderSize }

// dirty tells whether written bytes are not known to be durable.
func (s *segment) dirty() bool { return s.synced.Load() < s.written.Load() || !s.anchored.Load() }

// held tells whether the file has to stay open: what waits for a sync was written through it, so that it is
// told of a failed writeback. Of what was written before the start no descriptor is left that was.
func (s *segment) held() bool { return s.dirty() && !s.inherited.Load() }

// noteTimestamp takes an append's largest timestamp into account.
func (s *segment) noteTimestamp(ts, base int64) {
	if ts > s.maxTimestamp.Load() {
		s.maxTimestamp.Store(ts)
		s.maxTimestampBase.Store(base)
	}
}

// retentionTime is the time by which the segment ages: its largest timestamp, or, where producers gave none
// that is one, the time of its last append.
func (s *segment) retentionTime() int64 {
	if ts := s.maxTimestamp.Load(); ts >= 0 {
		return ts
	}
	return s.lastWritten.Load()
}

// noteAppend adds the stored append b to the in-memory index and the largest timestamp. It reports whether the segment
// has to be queued for the indexer.
func (s *segment) noteAppend(e *entry, b []byte, position int64) (queue bool) {
	first := ondisk.IndexEntry{Offset: e.base, Position: position, MaxBefore: s.maxTimestamp.Load()}
	ondisk.IndexCandidates(first, b, e.maxTimestamp, func(at ondisk.IndexEntry) { queue = s.index.add(at) || queue })
	s.noteTimestamp(e.maxTimestamp, e.base)
	return queue
}

// id names the segment in the index store.
func (s *segment) id() indexstore.SegmentID {
	return indexstore.SegmentID{Shard: s.shard.id, Number: s.number, Generation: s.generation}
}
