package engine

import (
	"sync"
	"sync/atomic"

	"millrace/engine/chunkcache"
	"millrace/engine/indexstore"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/sampling"
	"millrace/engine/sparseindex"
	"millrace/engine/unpacking"
)

// Invariants of segments:
//
//   - Readers see only published bytes, because a write that is not published yet may fail and be undone.
//   - The list of segments is replaced and never changed, so readers need no lock (segment_list.go).
//   - A file stays open while it has unsynced writes of this process, because a descriptor that is opened later may miss a writeback
//     error (segment_handlecache.go).
//   - A file is unmapped only after its last reference is released, so a reader keeps the bytes of a deleted segment (segment_handle.go).
//   - Index entries can be rebuilt from the file, so they are saved without an fsync (segment_index.go).
//   - A compressed segment takes no appends and has no index entries. When its file grows, another segment value takes its place, so
//     the table that a reader gets with the file covers all that is published.

// segment is one file of a shard's log. The fields that readers use are atomic. The writer's fields belong to whoever appends
// to the shard: its writer, or the holder of its exclusive section.
type segment struct {
	shard      *Shard
	number     uint64
	generation uint32 // rises with each new file for the same number, whatever its reason
	compacted  bool   // see ondisk.SegmentHeader.Compacted
	base       int64  // offset of the first record
	epoch      int32  // leader epoch at creation
	created    int64  // milliseconds
	path       string
	gap        bool // replaces a lost segment, and has no marker for readers; set by recovery

	compressed      bool           // the file holds chunks
	compressedBytes int64          // its size, if so
	grownBytes      int64          // see ondisk.Unpacking
	settled         atomic.Bool    // see ondisk.Unpacking
	decoded         chunkcache.Key // names its chunks in Options.Chunks
	sample          sampling.Verdict
	// willGrow is about what unpacking would add to a plain segment, as far as this run has seen its appends.
	willGrow atomic.Int64

	// Readers may see [SegmentHeaderSize, published) and the offsets [base, next). published is stored
	// before next.
	published atomic.Int64
	next      atomic.Int64
	// maxTimestamp is the largest published timestamp, or math.MinInt64 if there is none. maxTimestampBase is the base offset
	// of the first append that has it.
	maxTimestamp     atomic.Int64
	maxTimestampBase atomic.Int64
	lastWritten      atomic.Int64 // time of the last append or later, milliseconds
	firstWritten     atomic.Int64 // time of the first append, or 0 if an earlier run wrote that
	sealed           atomic.Bool
	complete         atomic.Bool  // see compressplan.Segment
	removed          atomic.Bool  // no longer part of the log
	overwrites       atomic.Int64 // rises after published bytes were overwritten, for whoever is copying the file

	synced         atomic.Int64 // bytes known to be durable
	dirEntrySynced atomic.Bool  // the file's directory entry is durable
	inherited      atomic.Bool  // all unsynced bytes were written by a previous run
	recorded       atomic.Bool  // the index store lists the segment as sealed
	allocated      atomic.Int64 // end of the preallocated space
	allocateAt     atomic.Int64 // after a skipped or failed preallocation, the position from which it is tried again
	backlog        atomic.Int64 // the position up to which it holds a backlog; see ExpectBacklog
	allocating     atomic.Bool  // queued at the preallocator
	dirtyBytes     atomic.Int64 // its part of Metrics.DirtyBytes
	writtenBack    atomic.Int64 // writeback was started up to here
	writingBack    atomic.Bool  // queued for writeback
	handle         atomic.Pointer[handle]
	pin            atomic.Int32 // unpinned, pinned or evicting
	syncs          int          // fsyncs and waits for writeback in progress; guarded by the store's syncEnded
	syncers        int          // fsyncs in progress, and those that wait for syncs to fall to 0; guarded by the store's syncEnded
	opening        sync.Mutex   // held while opening the file; never taken on an event loop
	index          sparseindex.Index
	journaledEnd   int64 // bytes known to be durable with the help of the journal; belongs to the group committer

	// The following fields belong to the writer.
	written     atomic.Int64 // end position of the written bytes, published or not
	staleEnd    int64        // a failed write may have left bytes up to here
	unpaddedEnd int64        // writes that begin below it are not padded
	tail        int64        // position of the next append, including planned writes
	writtenNext int64        // offset after the last written record
	previous    *segment     // the previous active segment
	mustRoll    bool         // nothing more may be appended, e.g. because unknown bytes follow the end
	unsynced    bool         // in Shard.unsynced; guarded by the shard's mu

	unsyncedOrder atomic.Int64 // handleCache.order at the time of the oldest unsynced write
}

// newSegment returns an empty segment with the given header. It touches no file.
func newSegment(sh *Shard, h *ondisk.SegmentHeader, path string) *segment {
	s := &segment{
		shard:       sh,
		number:      h.Number,
		generation:  h.Generation,
		compacted:   h.Compacted(),
		base:        h.BaseOffset,
		epoch:       h.LeaderEpoch,
		created:     h.Created,
		path:        path,
		tail:        ondisk.SegmentHeaderSize,
		writtenNext: h.BaseOffset,
	}
	if h.Compressed {
		s.compressed = true
		s.decoded = decodedKey(s)
	}

	s.published.Store(ondisk.SegmentHeaderSize)
	s.written.Store(ondisk.SegmentHeaderSize)
	s.next.Store(h.BaseOffset)
	s.maxTimestamp.Store(ondisk.NoTimestamp)
	s.maxTimestampBase.Store(-1)
	s.lastWritten.Store(h.Created)
	return s
}

// logBytes returns the size of the published part as readers get it, with the header. It is also the position of its end.
func (s *segment) logBytes() int64 { return s.published.Load() }

// arrivedBytes is logBytes without what unpacking has added. It is the one size that compression at rest leaves as it is.
func (s *segment) arrivedBytes() int64 {
	return max(s.logBytes()-s.grownBytes, ondisk.SegmentHeaderSize)
}

// unpacked reports whether the segment has appends that were unpacked.
func (s *segment) unpacked() bool { return s.grownBytes > 0 }

// unpackedBytes estimates what logBytes will be once the segment is compressed.
func (s *segment) unpackedBytes() int64 { return s.logBytes() + s.willGrow.Load() }

// diskBytes returns the space that the published part takes.
func (s *segment) diskBytes() int64 {
	if s.compressed {
		return s.compressedBytes
	}
	return s.published.Load()
}

// format returns how to open the segment's file.
func (s *segment) format() ondisk.Format { return ondisk.FormatOf(s.compressed) }

// empty reports whether nothing is published in the segment.
func (s *segment) empty() bool { return s.published.Load() == ondisk.SegmentHeaderSize }

// markedAsGap reports whether the segment stands for a lost one. It then has LostTimestamp at no offset. A follower's ordinary segment may
// consist of lost appends too, but it has the offset of its largest timestamp.
func (s *segment) markedAsGap() bool {
	return s.maxTimestamp.Load() == model.LostTimestamp && s.maxTimestampBase.Load() < 0
}

// dirty reports whether the segment has written bytes that are not known to be durable.
func (s *segment) dirty() bool { return s.synced.Load() < s.written.Load() || !s.dirEntrySynced.Load() }

// mustStayOpen reports whether the file must stay open. Unsynced bytes were written through its descriptor, and only that descriptor is
// certain to report a failed writeback. Bytes written by a previous run have no such descriptor.
func (s *segment) mustStayOpen() bool { return s.dirty() && !s.inherited.Load() }

// noteTimestamp takes an append's largest timestamp into account.
func (s *segment) noteTimestamp(ts, base int64) {
	if ts > s.maxTimestamp.Load() {
		s.maxTimestamp.Store(ts)
		s.maxTimestampBase.Store(base)
	}
}

// retentionTime returns the time from which the segment's age is measured. That is its largest timestamp, and a record without one
// counts as stamped at the segment's last append.
func (s *segment) retentionTime() int64 {
	newest := s.maxTimestamp.Load()
	undated := newest < 0
	if !undated {
		undated = s.shard.undated.Overlaps(s.base, s.next.Load()) //rule: a record without a timestamp ages from its append; off: false
	}
	if undated {
		newest = max(newest, s.lastWritten.Load())
	}
	return max(newest, s.shard.unreadUntil(s))
}

// noteAppend adds the stored append b to the in-memory index and the largest timestamp. It is called just before readers can
// see the append, so there is never an entry to undo. A segment whose index has changed is queued at the indexer, which saves the
// entries.
func (s *segment) noteAppend(e *entry, b []byte, position int64) {
	if s.compressed {
		s.noteTimestamp(e.maxTimestamp, e.base)
		return
	}

	if model.IsPacked(b) {
		sizes := model.PeekSizes(b)
		s.willGrow.Add(unpacking.Bytes(&sizes) - int64(sizes.Length))
	}

	queue := false
	const firstEntry = ondisk.SegmentHeaderSize + ondisk.IndexStride // No entry points below it.
	if position <= firstEntry && position+int64(len(b)) > firstEntry {
		// The index store may still have the entries of an earlier segment with this number, which a power cut has lost.
		queue = s.index.Purge()
	}

	first := ondisk.IndexEntry{Offset: e.base, Position: position, MaxBefore: s.maxTimestamp.Load()}
	ondisk.IndexCandidates(first, b, e.maxTimestamp, func(at ondisk.IndexEntry) {
		mustQueue := s.index.Add(at)
		queue = queue || mustQueue
	})
	s.noteTimestamp(e.maxTimestamp, e.base)

	if queue {
		s.shard.store.indexer.enqueue(s)
	}
}

// id names the segment in the index store.
func (s *segment) id() indexstore.SegmentID {
	return indexstore.SegmentID{Shard: s.shard.id, Number: s.number, Generation: s.generation}
}

// restore initializes a segment from its entry in the index store. The file and its directory entry are durable up to the
// recorded size.
func (s *segment) restore(m *ondisk.SegmentMeta) {
	s.compressedBytes = m.CompressedBytes
	if s.compressed {
		s.grownBytes = m.GrownBytes
		s.settled.Store(m.Settled)
	}
	s.published.Store(m.Bytes)
	s.written.Store(m.Bytes)
	s.synced.Store(m.Bytes)
	s.dirEntrySynced.Store(true)
	s.next.Store(m.End)
	s.tail = m.Bytes
	s.writtenNext = m.End
	s.maxTimestamp.Store(m.MaxTimestamp)
	s.maxTimestampBase.Store(m.MaxTimestampBase)
	s.lastWritten.Store(m.LastWritten)
	s.recorded.Store(m.Sealed)
	s.index.Reset(false /* complete */)
}

// meta returns the metadata of the segment's published part.
func (s *segment) meta() ondisk.SegmentMeta {
	return ondisk.SegmentMeta{
		Number:           s.number,
		Generation:       s.generation,
		Sealed:           s.sealed.Load(),
		Base:             s.base,
		End:              s.next.Load(),
		Bytes:            s.published.Load(),
		Epoch:            s.epoch,
		Created:          s.created,
		MaxTimestamp:     s.maxTimestamp.Load(),
		MaxTimestampBase: s.maxTimestampBase.Load(),
		LastWritten:      s.lastWritten.Load(),
		Uncompacted:      s.generation > 1 && !s.compacted,
		Compressed:       s.compressed,
		CompressedBytes:  s.compressedBytes,
		Unpacking:        ondisk.Unpacking{GrownBytes: s.grownBytes, Settled: s.settled.Load()},
	}
}
