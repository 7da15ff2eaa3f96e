package engine

import (
	"errors"
	"fmt"

	"millrace/engine/ondisk"
)

// Invariants of reads:
//
//   - A read stays below its segment's published position, since the bytes beyond it may still be undone.
//   - Read does not take Shard.mu and never waits for the disk, because it runs on event loops. It returns ErrNeedsLoad instead.
//   - A Span holds a reference to its file, so its bytes stay valid when the segment is removed or replaced.
//   - Index entries and cursors are hints: the header at which a read starts is checked, and a wrong index is rebuilt.
//   - A blocking read that fails while the segment list changes is repeated, so that a race is not mistaken for damage.

// Reader reads the log of one shard: by offset, by time, and as it is stored. It is safe for concurrent use. Unless a
// comment says otherwise, a method may block.
type Reader struct {
	shard   *Shard // provides the log's bounds and records damage
	list    *segmentSet
	cursors cursorCache
}

// Behind estimates the log bytes between offset and the log end. It does not block.
func (r *Reader) Behind(offset int64) int64 { return r.list.Load().behind(offset) }

// Read leases stored bytes, beginning at the append or block that holds offset, or at the next one if compaction removed it.
// The span holds about maxBytes at most, rounded to the end of a block, but at least one block, and only published data. It is
// empty if nothing is published at or above offset, or if offset is not below upTo. It may include records below offset and at
// or above upTo, which the caller must skip.
//
// Read may be called on event loops: it does not block, decode or allocate. Errors: ErrOffsetOutOfRange,
// ErrNeedsLoad (call ReadBlocking elsewhere), ErrStorage, ErrShardDeleted. sp is released first.
func (r *Reader) Read(sp *Span, offset, upTo int64, maxBytes int) error {
	return r.read(sp, offset, upTo, maxBytes, false /* blocking */)
}

// ReadBlocking is like Read, but opens files, decodes chunks, and loads index entries and headers as needed.
// Call sp.Load afterwards to load the
// record bytes. It reports damage as ErrCorrupt. On the way it rebuilds a wrong index, and has the damage that it meets added to the
// shard's list. sp.IfFull says whether it waits for room to decode a chunk in, or fails with ErrNoRoom.
func (r *Reader) ReadBlocking(sp *Span, offset, upTo int64, maxBytes int) error {
	list := r.list.Load()
	err := r.read(sp, offset, upTo, maxBytes, true /* blocking */)
	if indexWrong(err) && !r.changedSince(list) {
		err = r.repairAndRead(sp, offset, upTo, maxBytes, err)
	}
	if damaged := suggestsDamage(err) && !r.changedSince(list); damaged && list.compressedAt(offset) != nil {
		// Damage hides no other chunk, and a scan by each reader would decode this one outside the cache.
		r.shard.Suspect(offset)
	} else if damaged {
		r.verify(offset, 1 /* bytes */)
		err = r.readBehindDamage(sp, offset, upTo, maxBytes, err)
	}
	if err != nil && !errors.Is(err, ErrShardDeleted) && r.changedSince(list) {
		return r.ReadBlocking(sp, offset, upTo, maxBytes)
	}
	return err
}

// ReadLoaded is ReadBlocking followed by sp.Load. After an I/O error it retries with the smallest possible read, so that the
// records before an unreadable sector can still be served. If that fails too, it scans the place, so that Shard.Damage lists it.
func (r *Reader) ReadLoaded(sp *Span, offset, upTo int64, maxBytes int) error {
	err := r.ReadBlocking(sp, offset, upTo, maxBytes)
	if err == nil {
		err = sp.Load()
	}
	if err == nil {
		return nil
	}

	sp.Release()
	if maxBytes > 1 && errors.Is(err, ErrStorage) {
		return r.ReadLoaded(sp, offset, upTo, 1 /* maxBytes */)
	}
	if errors.Is(err, ErrStorage) {
		r.verify(offset, 1 /* bytes */)
	}
	return err
}

// read implements Read and, if blocking is set, one attempt of ReadBlocking.
func (r *Reader) read(sp *Span, offset, upTo int64, maxBytes int, blocking bool) error {
	sp.Release()
	if err := r.shard.unusable(); err != nil {
		return err
	}

	// Load the list after the log end and before the log start. Otherwise deleted records would look like a gap of compaction.
	sp.LogEnd = r.shard.logEnd.Load()
	list := r.list.Load()
	if offset < r.shard.logStart.Load() || offset > sp.LogEnd {
		return ErrOffsetOutOfRange
	}

	sp.Offset = offset
	end := min(upTo, sp.LogEnd)
	if offset >= end {
		return nil
	}
	i := list.find(offset)
	if i == len(list.segments) {
		return nil
	}

	// A gap segment stands for a lost segment that an operator has given up, and has no records.
	// Skip gap segments. A gap at the end of the log is served as an empty batch, which moves consumers to the log end.
	for list.segments[i].gap && i+1 < len(list.segments) && list.segments[i+1].base < end {
		i++
		sp.Offset = list.segments[i].base
	}

	err := r.readSegment(sp, list.segments[i], max(maxBytes, 1), blocking)
	if err == nil {
		sp.readAhead(&r.shard.store.readAhead)
	}
	if err != nil && !blocking {
		if !errors.Is(err, ErrCorrupt) {
			r.shard.store.metrics.ReadsNotResident.Add(1)
		}
		return ErrNeedsLoad // a blocking read may also find a way around damage
	}
	if errors.Is(err, ErrOffsetOutOfRange) && offset >= r.shard.logStart.Load() {
		// The segment was removed, but not because the log start passed it. A retry will find its successor.
		return fmt.Errorf("read offset %d: %w", offset, ErrStorage)
	}
	return err
}

// readSegment leases to sp the bytes of one segment from sp.Offset on. If compaction has removed the append at that offset, it raises
// sp.Offset to the next one.
func (r *Reader) readSegment(sp *Span, s *segment, maxBytes int, blocking bool) error {
	h := s.acquire()
	if h == nil {
		if !blocking {
			return ErrNeedsLoad
		}
		var err error
		h, err = r.shard.store.handles.openSegment(s)
		if err != nil {
			return err
		}
	}

	if s.compressed {
		defer h.release()
		return s.readChunks(sp, h.log.Chunks(), maxBytes, blocking)
	}

	w := &sp.walk
	if err := r.planRead(sp, s, h, maxBytes, blocking); err != nil {
		w.detach()
		h.release()
		return err
	}

	sp.handle = h
	sp.mapping = w.mapping
	sp.start, sp.end = w.start, w.end
	sp.Header = w.header
	sp.AtBlock = w.atBlock
	sp.Offset = max(sp.Offset, w.header.BaseOffset)
	sp.resident = w.residentFrom <= sp.start && sp.end <= w.residentTo
	w.detach()
	return nil
}

// planRead runs sp.walk, which finds the range of bytes to serve. The walk starts at the span's resume point, else at a cursor, else
// at an index entry. Only readBehindDamage sets a resume point, for an append that damage cuts off from its index entry.
func (r *Reader) planRead(sp *Span, s *segment, h *handle, maxBytes int, blocking bool) error {
	w := &sp.walk
	// Load next before published. A cursor made from the two can then only have too low an offset, which its user detects.
	next := s.next.Load()
	limit := s.published.Load()
	mapping := h.mapped(limit)
	if mapping == nil {
		if !blocking {
			return ErrNeedsLoad
		}
		var err error
		mapping, err = h.mapTo(limit)
		if err != nil {
			return err
		}
	}

	*w = walk{segment: s, mapping: mapping, limit: limit, blocking: blocking, offset: sp.Offset, maxBytes: int64(maxBytes), form: sp.Form}
	hinted := false
	if sp.resume.segment == s {
		w.from = sp.resume.entry
	} else {
		w.from, hinted = r.cursors.find(s, sp.Offset)
		if !hinted { //path: read: from a cursor; if hinted
			if err := r.indexFloor(w, blocking); err != nil {
				return err
			}
		}
	}

	err := Guard(w)
	if hinted && errors.Is(err, errBadLanding) {
		// The cursor was stale, so start again from the index.
		*w = walk{
			segment: s, mapping: mapping, limit: limit, blocking: blocking, offset: sp.Offset, maxBytes: int64(maxBytes), form: sp.Form,
		}
		err = r.indexFloor(w, blocking)
		if err == nil {
			err = Guard(w)
		}
	}
	if err != nil {
		return err
	}

	// Leave a cursor for the next read, if the offset at the end of this one is known.
	switch {
	case w.end == limit && !s.sealed.Load():
		r.cursors.note(s, ondisk.IndexEntry{Offset: next, Position: limit})
	case w.hasFloor && w.end == w.floor.Position:
		r.cursors.note(s, w.floor)
	}
	return nil
}

// indexFloor finds the index entry at which the walk begins, loading the index if it is not in memory.
func (r *Reader) indexFloor(w *walk, blocking bool) error {
	var ok bool
	w.from, ok = w.segment.index.Floor(w.segment.base, w.offset) //path: read: from the index
	if ok {
		return nil
	}

	if !blocking {
		return ErrNeedsLoad
	}
	w.segment.index.Pin()
	defer w.segment.index.Unpin()
	if err := w.segment.loadIndex(); err != nil {
		return err
	}
	w.from, _ = w.segment.index.Floor(w.segment.base, w.offset)
	return nil
}

// repairAndRead rebuilds the index of the segment that holds offset, and retries the read.
func (r *Reader) repairAndRead(sp *Span, offset, upTo int64, maxBytes int, cause error) error {
	list := r.list.Load()
	i := list.find(offset)
	if i == len(list.segments) {
		return cause
	}

	s := list.segments[i]
	r.shard.store.warnDamage("segment index is wrong", s, "offset", offset, "err", cause)
	if err := s.rebuildIndex(); err != nil && !errors.Is(err, ErrOffsetOutOfRange) {
		return err // ErrOffsetOutOfRange means that the segment was replaced
	}

	r.cursors.forget(s)
	err := r.read(sp, offset, upTo, maxBytes, true /* blocking */)
	if indexWrong(err) {
		err = fmt.Errorf("%w: segment %s: %w", ErrCorrupt, s.path, err) // the index was just rebuilt, so the data is at fault
	}
	return err
}

// findAppend returns base offset and position of the append that holds offset, or of the next. If the index is wrong, it rebuilds it
// and tries once more. sp is scratch space.
func (r *Reader) findAppend(sp *Span, s *segment, offset int64) (base, position int64, err error) {
	sp.IfFull = ExceedIfFull // A truncation holds up its replica, and must not wait behind consumers.
	for range 2 {
		sp.Offset = offset
		err = r.readSegment(sp, s, 1 /* maxBytes */, true /* blocking */)
		if err == nil {
			sp.Release()
			return sp.Header.BaseOffset, sp.walk.headerPosition, nil
		}

		if !indexWrong(err) {
			return 0, 0, err
		}
		if err := s.rebuildIndex(); err != nil {
			return 0, 0, err
		}
	}
	return 0, 0, fmt.Errorf("%w: segment %s: %w", ErrCorrupt, s.path, err)
}
