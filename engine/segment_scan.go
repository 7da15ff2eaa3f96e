package engine

import (
	"io"

	"millrace/diskio"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// scan visits the extents of the log until visit returns false, and records those that are damaged. It begins at or a little
// before offset, and reads through the page cache, for a caller that a client waits for. It blocks.
func (sh *Shard) scan(offset int64, visit visitor) error {
	return sh.scanBy((*segment).withFile, offset, visit)
}

// visitor gets an extent, and its bytes if it is intact.
type visitor func(s *segment, e *ondisk.Extent, stored []byte) (more bool)

// segmentOpener calls read with a segment's bytes. It is segment.withFile, or a method of backgroundIO.
type segmentOpener func(s *segment, read func(io.ReaderAt) error) error

// scanBy is scan with another way to read a segment.
func (sh *Shard) scanBy(open segmentOpener, offset int64, visit visitor) error {
	list, more := sh.list.Load(), true
	for _, s := range list.segments[list.find(offset):] {
		err := open(s, func(file io.ReaderAt) error {
			for scan := s.scanFrom(file, offset); more && scan.More(); {
				e, stored, err := s.step(scan)
				if err != nil {
					return err
				}
				more = visit(s, &e, stored)
			}
			return nil
		})
		if err != nil || !more {
			return err
		}
	}
	return sh.unusable()
}

// step is scan.Step, and records damage. It fails once the segment has left the log, or the store is stopping.
func (s *segment) step(scan *ondisk.Scanner) (st ondisk.Extent, stored []byte, err error) {
	st, stored, err = scan.Step()
	switch sh := s.shard; {
	case err != nil:
	case sh.store.stopping.Load():
		err = ErrClosed
	case s.removed.Load() || sh.unusable() != nil:
		err = errLogChanged
	case st.Err != nil:
		sh.addDamage(s, st)
	}
	return st, stored, err
}

// withFile calls read with the segment's open file. Every read of a file that cannot be opened fails.
func (s *segment) withFile(read func(io.ReaderAt) error) error {
	h, err := s.shard.store.handles.openSegment(s)
	switch {
	case err == nil:
		defer h.release()
		return read(h.file)
	case suggestsDamage(err):
		return read(unopened{err})
	case diskio.Short(err):
		return err
	}
	return errLogChanged
}

// unopened is a file that fails every read.
type unopened struct{ err error }

// ReadAt implements io.ReaderAt.
func (u unopened) ReadAt([]byte, int64) (int, error) { return 0, u.err }

// scanFrom returns a scanner of the segment that begins at the last indexed append before offset whose header is intact.
func (s *segment) scanFrom(file io.ReaderAt, offset int64) *ondisk.Scanner {
	sh := s.shard
	sh.mu.Lock() // The end as a position and as an offset must agree.
	scan := &ondisk.Scanner{File: file, Identity: sh.identity, Position: ondisk.SegmentHeaderSize, Size: s.published.Load(),
		Next: s.base, End: s.next.Load()}
	sh.mu.Unlock()
	s.index.Pin()
	defer s.index.Unpin()
	if offset <= s.base || s.loadIndex() != nil {
		return scan
	}
	for {
		e, _ := s.index.Floor(s.base, offset)
		if e.Position == ondisk.SegmentHeaderSize {
			return scan
		}
		if position, base, ok := headerOfEntry(file, sh.identity, e); ok && position < scan.Size {
			scan.Position, scan.Next = position, base
			return scan
		}
		offset = e.Offset - 1
	}
}

// headerOfEntry finds the append that an index entry points into.
func headerOfEntry(file io.ReaderAt, identity uint32, e ondisk.IndexEntry) (position, base int64, ok bool) {
	var frame [model.HeaderSize]byte
	position = e.Position
	if e.Block {
		var block model.BlockHeader
		if _, err := file.ReadAt(frame[:model.BlockHeaderSize], position); err != nil || block.Parse(frame[:]) != nil {
			return 0, 0, false
		}
		position = max(position-int64(block.Back), 0)
	}
	var h model.AppendHeader
	_, err := file.ReadAt(frame[:], position)
	ok = err == nil && h.Parse(frame[:], identity) == nil && h.BaseOffset <= e.Offset && e.Offset <= h.LastOffset
	return position, h.BaseOffset, ok
}
