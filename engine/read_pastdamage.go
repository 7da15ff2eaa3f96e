package engine

import (
	"fmt"
	"io"

	"millrace/engine/ondisk"
)

// resumePoint is where reading can continue after damage. If nothing intact follows, segment is nil and offset is the log end.
type resumePoint struct {
	offset  int64
	segment *segment
	entry   ondisk.IndexEntry // of the first append to serve
}

// NextGoodOffset returns the first offset, at or after the given one, that belongs to an intact append, or the log end if
// there is none. It blocks.
func (r *Reader) NextGoodOffset(offset int64) (int64, error) {
	at, err := r.resumeFrom(offset)
	if err == nil && at.offset > offset {
		r.verify(offset, 1 /* bytes */)
	}
	return at.offset, err
}

// resumeFrom finds the first intact append of the log that holds offset or follows it.
func (r *Reader) resumeFrom(offset int64) (resumePoint, error) {
	if err := r.shard.unusable(); err != nil {
		return resumePoint{}, err
	}

	end := r.shard.logEnd.Load()
	list := r.list.Load()
	for _, s := range list.segments[list.find(offset):] {
		at, err := r.resumeIn(s, max(offset, s.base))
		if err != nil || at.segment != nil {
			return at, err
		}
	}
	return resumePoint{offset: end}, nil
}

// resumeIn finds the first intact append of a segment that holds offset or follows it. If there is none, at.segment is nil. It fails
// at unreadable bytes, since nobody may skip records that could be intact.
func (r *Reader) resumeIn(s *segment, offset int64) (at resumePoint, err error) {
	err = s.withFile(func(file io.ReaderAt) error {
		scan := s.scanFrom(file, offset)
		// Start after the known unreadable ranges below offset, since each attempt to read a bad sector can take seconds.
		for _, d := range r.shard.Damage() {
			if d.segment == s && d.Unreadable && d.End <= offset && d.To > scan.Position {
				scan.Position = d.To
				scan.Next = d.End
			}
		}

		for {
			err := scan.Skip(offset)
			if !scan.More() {
				return nil
			}
			if err != nil {
				return err
			}

			e, _, err := scan.Step()
			switch {
			case err != nil:
				return err
			case e.Err == nil:
				at = resumePoint{offset: offset, segment: s, entry: ondisk.IndexEntry{Offset: e.Base, Position: e.From}}
				return nil
			case e.Unreadable && e.End > offset:
				return fmt.Errorf("read segment %s at %d: %w: %w", s.path, e.From, ErrStorage, e.Err)
			}
			offset = max(offset, e.End)
		}
	})
	return at, err
}

// readBehindDamage serves an intact append that a damaged or unreadable header cuts off from its index entry. If the offset
// itself is damaged it returns cause.
func (r *Reader) readBehindDamage(sp *Span, offset, upTo int64, maxBytes int, cause error) error {
	if d, known := r.shard.DamageAt(offset); known && d.Unreadable {
		return cause
	}
	at, err := r.resumeFrom(offset)
	if err != nil || at.segment == nil || at.offset != offset {
		return cause
	}

	sp.resume = at
	defer func() { sp.resume = resumePoint{} }()
	return r.read(sp, offset, upTo, maxBytes, true /* blocking */)
}
