package engine

import "millrace/engine/ondisk"

// resumePoint is where reading can go on. It has no segment if nothing intact follows; the offset is then the log end.
type resumePoint struct {
	offset  int64
	segment *segment
	entry   ondisk.IndexEntry // of the first append to serve
}

// NextGoodOffset returns the first offset, at or after the given one, that belongs to an intact append, or the log end if
// there is none. It blocks.
func (sh *Shard) NextGoodOffset(offset int64) (int64, error) {
	at, err := sh.resumeFrom(offset)
	if err == nil && at.offset > offset {
		sh.verify(offset, 1)
	}
	return at.offset, err
}

func (sh *Shard) resumeFrom(offset int64) (resumePoint, error) {
	if err := sh.unusable(); err != nil {
		return resumePoint{}, err
	}
	end, list := sh.logEnd.Load(), sh.list.Load()
	for _, s := range list.segments[list.find(offset):] {
		if at, err := sh.resumeIn(s, max(offset, s.base)); err != nil || at.segment != nil {
			return at, err
		}
	}
	return resumePoint{offset: end}, nil
}

func (sh *Shard) resumeIn(s *segment, offset int64) (at resumePoint, err error) {
	h, err := sh.store.handles.openSegment(s)
	if err != nil {
		return at, err
	}
	defer h.release()
	from, _ := s.index.floor(s.base, offset)
	r := ondisk.Resync{File: h.file, Identity: sh.identity, End: s.next.Load(), Size: s.published.Load(), Position: from.Position}
	if found, err := r.Find(offset); !found {
		return at, err
	}
	if r.Damaged || s.generation == 1 { // otherwise compaction removed the offsets before the append
		offset = max(offset, r.Header.BaseOffset)
	}
	return resumePoint{offset, s, ondisk.IndexEntry{Offset: r.Header.BaseOffset, Position: r.Position}}, nil
}

// readBehindDamage serves an intact append that a damaged header cuts off from its index entry. If the offset itself is
// damaged it returns cause.
func (sh *Shard) readBehindDamage(sp *Span, offset, upTo int64, maxBytes int, cause error) error {
	at, err := sh.resumeFrom(offset)
	if err != nil || at.segment == nil || at.offset != offset {
		return cause
	}
	sp.resume = at
	defer func() { sp.resume = resumePoint{} }()
	return sh.read(sp, offset, upTo, maxBytes, true)
}
