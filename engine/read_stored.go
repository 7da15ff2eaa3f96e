package engine

import (
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// Stored is a lease on whole appends of one segment, as they are stored and not verified. It can be reused, and belongs to
// one goroutine at a time.
type Stored struct {
	span  Span
	tail  tailWalk
	frame [model.HeaderSize]byte // scratch space of locate
}

// Len returns the number of leased bytes.
func (s *Stored) Len() int { return s.span.Len() }

// Next returns the offset after the last leased append.
func (s *Stored) Next() int64 { return s.tail.next }

// Load brings cold bytes into the page cache, when it is their turn at the disk. Accessing the bytes reports any failure.
func (s *Stored) Load() {
	if sp := &s.span; sp.handle != nil && !sp.mapping.Cached(sp.start, sp.end) {
		_ = sp.Load()
	}
}

// Bytes returns the mapped bytes, and blocks to load cold ones. Pass them to a system call or touch them under Guard.
func (s *Stored) Bytes() []byte {
	if !s.span.Resident() {
		_ = s.span.Load()
	}
	return s.span.Bytes()
}

// File returns the file descriptor and position of the leased bytes, for sendfile. The descriptor is valid until Release. ok is
// false if there is no lease or the file has no descriptor.
func (s *Stored) File() (fd int, position int64, ok bool) {
	if s.span.handle != nil {
		fd, ok = s.span.handle.log.Descriptor()
	}
	return fd, s.span.start, ok
}

// Release ends the lease, if there is one.
func (s *Stored) Release() { s.span.Release() }

// ReadStored leases whole appends that begin below upTo, starting with the one that holds offset, or the next. It leases at
// most maxBytes, but at least one append. The lease is empty if offset is the log end or not below upTo. s is released first.
// It blocks. Of a plain segment it reads only headers, and does not allocate.
//
// Errors: ErrOffsetOutOfRange, ErrCorrupt, ErrStorage, ErrShardDeleted.
func (r *Reader) ReadStored(s *Stored, offset, upTo int64, maxBytes int) error {
	return r.readStored(s, offset, upTo, maxBytes, false /* frames */)
}

// ReadForReplica is ReadStored, but leases whole chunks as they are on the disk if one begins at offset. ondisk.IsChunkFrame tells them
// from appends, and AppendChunks takes them.
func (r *Reader) ReadForReplica(s *Stored, offset, upTo int64, maxBytes int) error {
	return r.readStored(s, offset, upTo, maxBytes, true /* frames */)
}

func (r *Reader) readStored(s *Stored, offset, upTo int64, maxBytes int, frames bool) error {
	for {
		s.Release()
		s.tail.next = offset
		if err := r.shard.unusable(); err != nil {
			return err
		}

		list, in, err := r.viewAt(offset)
		if err != nil || in.segment == nil || offset >= upTo {
			return err
		}
		if in.segment.compressed {
			err = s.leaseCompressed(in, offset, upTo, int64(maxBytes), frames)
		} else {
			err = s.lease(in, offset, upTo, int64(maxBytes))
		}
		if err == nil {
			return nil
		}

		// If the log has changed meanwhile, the error may come from that race, and the read is repeated.
		if !r.changedSince(list) {
			s.Release()
			if suggestsDamage(err) {
				// This scan adds the damage to the shard's list, so that it gets repaired.
				r.verify(offset, 1 /* bytes */)
			}
			return err
		}
	}
}

// segmentView is a segment with its published end at one moment.
type segmentView struct {
	segment     *segment
	limit, next int64 // the end as a byte position and as an offset
}

// viewAt finds the segment that holds offset. There is none at the log end.
func (r *Reader) viewAt(offset int64) (list *segmentList, in segmentView, err error) {
	r.shard.mu.Lock()
	defer r.shard.mu.Unlock()
	if offset < r.shard.logStart.Load() || offset > r.shard.logEnd.Load() {
		return nil, in, ErrOffsetOutOfRange
	}

	list = r.list.Load()
	if i := list.find(offset); i < len(list.segments) {
		s := list.segments[i]
		in = segmentView{segment: s, limit: s.published.Load(), next: s.next.Load()}
	}
	return list, in, nil
}

// changedSince reports whether a failed read may have raced with a truncation, reset, deletion or compaction. Taking the lock
// waits for one that is half applied.
func (r *Reader) changedSince(list *segmentList) bool {
	r.shard.mu.Lock()
	defer r.shard.mu.Unlock()
	return r.list.Load() != list || r.shard.deleted.Load()
}

// lease does the work of ReadStored in one segment. The caller must release s also after an error. A cursor is left at the end of the
// lease, which saves the next read its index lookup.
func (s *Stored) lease(in segmentView, offset, upTo, maxBytes int64) error {
	sh := in.segment.shard
	sp := &s.span
	h, err := sh.store.handles.openSegment(in.segment)
	if err != nil {
		return err
	}

	start, err := s.locate(h, offset)
	sp.handle = h
	sp.start, sp.end = start, in.limit
	if err != nil {
		return err
	}
	sp.mapping, err = h.mapTo(in.limit)
	if err != nil {
		return err
	}

	// A lease up to the segment's published end, as for a follower that keeps up, needs no walk over headers.
	s.tail.next = in.next
	if in.next > upTo || in.limit-start > maxBytes {
		sp.walk = walk{
			segment:  in.segment,
			mapping:  sp.mapping,
			limit:    in.limit,
			blocking: true,
			start:    start,
			maxBytes: maxBytes,
			offset:   upTo,
		}
		s.tail.walk = &sp.walk
		err = Guard(&s.tail)
		sp.end = sp.walk.end
		sp.walk = walk{}
	}

	if err == nil {
		sh.reader.cursors.note(in.segment, ondisk.IndexEntry{Offset: s.tail.next, Position: sp.end})
	}
	return err
}

// locate returns the position of the append that holds offset, or of the next. A cursor is checked with pread: touching
// the mapping would fault in the pages around the header, which sendfile does not need.
func (s *Stored) locate(h *handle, offset int64) (int64, error) {
	sh := h.segment.shard
	at, ok := sh.reader.cursors.find(h.segment, offset)
	if ok && !at.Block {
		var header model.AppendHeader
		_, err := h.log.ReadAt(s.frame[:], at.Position)
		if err == nil {
			err = header.Parse(s.frame[:], sh.identity)
		}
		if err == nil && header.BaseOffset == offset {
			return at.Position, nil
		}
	}
	return sh.reader.positionOf(&s.span, h.segment, offset)
}

// positionOf is findAppend, and also finds an intact append that a damaged header cuts off from its index entry.
func (r *Reader) positionOf(sp *Span, s *segment, offset int64) (int64, error) {
	_, position, err := r.findAppend(sp, s, offset)
	if suggestsDamage(err) {
		at, resumeErr := r.resumeIn(s, offset)
		if resumeErr == nil && at.segment != nil && at.offset == offset {
			return at.entry.Position, nil
		}
	}
	return position, err
}

// tailWalk finds the end of a lease that stops before the end of its segment: after the last append that begins below
// walk.offset and ends within walk.maxBytes bytes.
type tailWalk struct {
	walk *walk
	next int64 // the offset after the lease
}

// RunGuarded sets walk.end and t.next to the end of the lease. It fails only for the first append's header.
func (t *tailWalk) RunGuarded() error {
	w := t.walk
	h := &w.header
	s := w.segment

	// The first append is leased whatever its size.
	if err := w.parseHeader(w.start, h); err != nil {
		return err
	}
	w.end = w.start + int64(h.Length)
	t.next = h.LastOffset + 1

	// Skip ahead to the last index entry within both limits.
	w.wantedEnd = w.start + min(w.maxBytes, w.limit-w.start)
	floor, _ := s.index.FloorPosition(s.base, w.wantedEnd)
	if floor.Offset >= w.offset {
		floor, _ = s.index.Floor(s.base, w.offset-1)
	}
	// Compacted segments take no shortcut through the index: an append's base offset does not reveal where the previous one
	// ends.
	if floor.Position > w.end && !s.compacted {
		position, err := w.land(&floor, h)
		if err == nil && position > w.end {
			w.end = position
			t.next = h.BaseOffset
		}
	}

	for w.end < w.wantedEnd {
		if err := w.parseHeader(w.end, h); err != nil {
			break // A damaged header ends the lease, and the next read reports it.
		}
		end := w.end + int64(h.Length)
		if h.BaseOffset >= w.offset || end > w.wantedEnd {
			break
		}
		w.end = end
		t.next = h.LastOffset + 1
	}
	return nil
}
