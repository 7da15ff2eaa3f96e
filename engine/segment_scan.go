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

// scanBy visits the extents of the log from about offset on, like scan, but reads each segment through open.
func (sh *Shard) scanBy(open segmentOpener, offset int64, visit visitor) error {
	list := sh.list.Load()
	more := true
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

// step returns the scanner's next extent, and records it if it is damaged. It fails once the segment has left the log, or the store
// is stopping.
func (s *segment) step(scan *ondisk.Scanner) (e ondisk.Extent, stored []byte, err error) {
	e, stored, err = scan.Step()
	if err != nil {
		return e, stored, err
	}

	sh := s.shard
	switch {
	case sh.store.stopping.Load():
		err = ErrClosed
	case s.removed.Load() || sh.unusable() != nil:
		err = errLogChanged
	case e.Err != nil:
		sh.addDamage(s, e)
	}
	return e, stored, err
}

// extentsFrom is scanFrom for a scanner that takes its steps through segment.step.
func (s *segment) extentsFrom(file io.ReaderAt, offset int64) ondisk.Extents {
	return recordingScanner{s.scanFrom(file, offset), s}
}

type recordingScanner struct {
	*ondisk.Scanner
	segment *segment
}

// Step implements ondisk.Extents.
func (r recordingScanner) Step() (ondisk.Extent, []byte, error) { return r.segment.step(r.Scanner) }

// withFile calls read with the segment's open file. If the open fails in a way that suggests damage, read gets a file whose every
// read fails, so that a scan records the damage.
func (s *segment) withFile(read func(io.ReaderAt) error) error {
	h, err := s.shard.store.handles.openSegment(s)
	switch {
	case err == nil:
		defer h.release()
		return read(h.log.Private())
	case suggestsDamage(err):
		return read(unopened{err: err})
	case diskio.Short(err):
		return err
	}
	return errLogChanged
}

// unopened is a file that fails every read.
type unopened struct{ err error }

// ReadAt implements io.ReaderAt.
func (u unopened) ReadAt([]byte, int64) (int, error) { return 0, u.err }

// scanFrom returns a scanner of the segment that begins at the last indexed append before offset whose header is intact. Without one,
// the scanner begins at the start of the segment. The search may load or rebuild the index.
func (s *segment) scanFrom(file io.ReaderAt, offset int64) *ondisk.Scanner {
	sh := s.shard
	sh.mu.Lock() // The end as a position and as an offset must agree.
	scan := &ondisk.Scanner{
		File:     file,
		Identity: sh.identity,
		Position: ondisk.SegmentHeaderSize,
		Size:     s.published.Load(),
		Next:     s.base,
		End:      s.next.Load(),
	}
	sh.mu.Unlock()

	if offset <= s.base {
		return scan
	}
	if s.compressed {
		s.skipChunks(scan, offset)
		return scan
	}

	s.index.Pin()
	defer s.index.Unpin()
	if err := s.loadIndex(); err != nil {
		return scan // A scan from the segment's start needs no index.
	}

	for {
		e, _ := s.index.Floor(s.base, offset)
		if e.Position == ondisk.SegmentHeaderSize {
			return scan
		}
		if position, base, ok := headerOfEntry(file, sh.identity, e); ok && position < scan.Size {
			scan.Position = position
			scan.Next = base
			return scan
		}
		offset = e.Offset - 1
	}
}

// skipChunks moves a new scanner of a compressed segment past the chunks that end at or below offset, if the table can be read.
func (s *segment) skipChunks(scan *ondisk.Scanner, offset int64) {
	h, err := s.shard.store.handles.openSegment(s)
	if err != nil {
		return
	}
	defer h.release()

	table := h.log.Chunks()
	if passed := len(table.Chunks) - len(table.From(offset)); passed > 0 {
		if last := &table.Chunks[passed-1]; last.LogEnd() <= scan.Size {
			scan.Position, scan.Next = last.LogEnd(), last.End
		}
	}
}

// headerOfEntry returns the position and base offset of the append that an index entry points into. ok is false if its header
// cannot be read, or does not match the entry.
func headerOfEntry(file io.ReaderAt, identity uint32, e ondisk.IndexEntry) (position, base int64, ok bool) {
	var frame [model.HeaderSize]byte
	position = e.Position
	if e.Block {
		var block model.BlockHeader
		if _, err := file.ReadAt(frame[:model.BlockHeaderSize], position); err != nil {
			return 0, 0, false
		}
		if err := block.Parse(frame[:]); err != nil {
			return 0, 0, false
		}
		position = max(position-int64(block.Back), 0)
	}

	var h model.AppendHeader
	_, err := file.ReadAt(frame[:], position)
	if err == nil {
		err = h.Parse(frame[:], identity)
	}
	ok = err == nil && h.BaseOffset <= e.Offset && e.Offset <= h.LastOffset
	return position, h.BaseOffset, ok
}
