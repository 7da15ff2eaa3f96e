package engine

import (
	"errors"
	"io"
	"math"

	"millrace/diskio"
	"millrace/engine/model"
)

// resyncWindow is how much is read at once in the search for an append header.
const resyncWindow = 64 << 10

// resync finds intact appends behind damage in a segment file. It blocks.
type resync struct {
	file     diskio.File
	identity uint32
	size     int64 // bytes to search
	end      int64 // offsets from here on are not the segment's

	position int64 // where the search begins, and then the append that was found
	header   model.AppendHeader
	damaged  bool // the bytes just before position do not verify
	buffer   []byte
}

// find advances to the first intact append that ends at or after offset, and reports whether there is one.
func (r *resync) find(offset int64) (bool, error) {
	for h := &r.header; ; r.position += int64(h.Length) {
		if found, err := r.findHeader(); !found {
			return false, err
		}
		if h.LastOffset < offset {
			r.damaged = false
			continue
		}
		b, err := r.read(int64(h.Length))
		if err != nil {
			return false, err
		}
		if _, _, err := model.ScanAppend(b, r.identity, -1, math.MinInt32); err == nil {
			return true, nil
		}
		r.damaged = true
	}
}

// findHeader advances to the next append header whose checksum is right for this shard.
func (r *resync) findHeader() (bool, error) {
	for n := int64(model.HeaderSize); ; n = resyncWindow {
		b, err := r.read(n)
		if err != nil || len(b) < model.HeaderSize {
			return false, err
		}
		for ; len(b) >= model.HeaderSize; b = b[1:] {
			if r.header.Parse(b, r.identity) == nil && r.header.LastOffset < r.end {
				return true, nil
			}
			r.position++
			r.damaged = true
		}
	}
}

// read returns up to n bytes at the position.
func (r *resync) read(n int64) ([]byte, error) {
	n = max(min(n, r.size-r.position), 0)
	if int64(len(r.buffer)) < n {
		r.buffer = make([]byte, n)
	}
	got, err := r.file.ReadAt(r.buffer[:n], r.position)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return r.buffer[:got], err
}

// resumePoint is where reading can go on. It has no segment if nothing intact follows; the offset is then the log end.
type resumePoint struct {
	offset  int64
	segment *segment
	entry   indexEntry // of the first append to serve
}

// NextGoodOffset returns the first offset, at or after the given one, that belongs to an intact append, or the log end if
// there is none. It blocks.
func (sh *Shard) NextGoodOffset(offset int64) (int64, error) {
	at, err := sh.resumeFrom(offset)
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
	r := resync{file: h.file, identity: sh.identity, end: s.next.Load(), size: s.published.Load(), position: from.position}
	if found, err := r.find(offset); !found {
		return at, err
	}
	if r.damaged || s.generation == 1 { // otherwise compaction removed the offsets before the append
		offset = max(offset, r.header.BaseOffset)
	}
	return resumePoint{offset, s, indexEntry{offset: r.header.BaseOffset, position: r.position}}, nil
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
