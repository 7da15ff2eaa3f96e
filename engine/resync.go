package engine

import "millrace/engine/ondisk"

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
		r.verify(offset, 1)
	}
	return at.offset, err
}

func (r *Reader) resumeFrom(offset int64) (resumePoint, error) {
	if err := r.shard.unusable(); err != nil {
		return resumePoint{}, err
	}
	end, list := r.shard.logEnd.Load(), r.list.Load()
	for _, s := range list.segments[list.find(offset):] {
		if at, err := r.resumeIn(s, max(offset, s.base)); err != nil || at.segment != nil {
			return at, err
		}
	}
	return resumePoint{offset: end}, nil
}

func (r *Reader) resumeIn(s *segment, offset int64) (at resumePoint, err error) {
	h, err := r.shard.store.handles.openSegment(s)
	if err != nil {
		return at, err
	}
	defer h.release()
	from, _ := s.index.floor(s.base, offset)
	scan := ondisk.Resync{File: h.file, Identity: r.shard.identity, End: s.next.Load(), Size: s.published.Load(), Position: from.Position}
	if found, err := scan.Find(offset); !found {
		return at, err
	}
	if scan.Damaged || s.generation == 1 { // otherwise compaction removed the offsets before the append
		offset = max(offset, scan.Header.BaseOffset)
	}
	return resumePoint{offset, s, ondisk.IndexEntry{Offset: scan.Header.BaseOffset, Position: scan.Position}}, nil
}

// readBehindDamage serves an intact append that a damaged header cuts off from its index entry. If the offset itself is
// damaged it returns cause.
func (r *Reader) readBehindDamage(sp *Span, offset, upTo int64, maxBytes int, cause error) error {
	at, err := r.resumeFrom(offset)
	if err != nil || at.segment == nil || at.offset != offset {
		return cause
	}
	sp.resume = at
	defer func() { sp.resume = resumePoint{} }()
	return r.read(sp, offset, upTo, maxBytes, true)
}
