package engine

import (
	"fmt"

	"millrace/diskio"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// Limits of a walk over mapped bytes.
const (
	// residencyStep is the range covered by one check of page cache residency. A check costs 0.4 us.
	residencyStep = 256 << 10
	// A walk concludes that index entries are missing when it skips an append that begins more than walkMax bytes after its entry.
	// Where the append ends says nothing: it may be of any size, and the offset may lie in a gap that compaction has left behind it.
	walkMax = 4 * ondisk.IndexStride
	// blockPrefixBytes covers a block's header and the offset of its first record, which is what ondisk.FirstOffset needs.
	blockPrefixBytes = model.BlockHeaderSize + 8
)

// walk finds the append or block that holds an offset, and the end of the bytes to serve. It runs under
// diskio.Guard, since it reads mapped bytes. It is part of a Span, so that it costs no allocation.
type walk struct {
	segment  *segment
	mapping  diskio.Mapping
	limit    int64 // published bytes
	blocking bool  // may load what is not resident

	from      ondisk.IndexEntry // where to begin
	offset    int64             // what to find
	maxBytes  int64             // the requested number of bytes
	form      Form              // what maxBytes counts, until the append is found
	wantedEnd int64             // the requested end position
	floor     ondisk.IndexEntry // an entry at or below wantedEnd
	hasFloor  bool

	residentFrom, residentTo int64 // a range that is known to be in memory

	// The result.
	header         model.AppendHeader // of the append that was found
	headerPosition int64
	start, end     int64 // the bytes to serve
	atBlock        bool  // start is a block in the middle of the append

	nextHeader model.AppendHeader // scratch space of measure
}

// detach drops the walk's references, so that a Span that waits for reuse keeps no segment alive.
func (w *walk) detach() {
	w.mapping = nil
	w.segment = nil
}

// RunGuarded performs the walk. Errors: ErrNeedsLoad, errBadLanding, errThinIndex, ErrCorrupt.
func (w *walk) RunGuarded() error {
	if err := w.seek(); err != nil {
		return err
	}

	// The limit counts bytes as the reader will send them, so it is converted to stored bytes by this append's ratio.
	if w.maxBytes < w.limit-w.start {
		w.maxBytes = int64(w.form.Stored(&w.header, int(w.maxBytes)))
	}
	if err := w.measure(); err != nil {
		return err
	}

	// An append with fewer records than offsets was compacted, here or on the leader.
	compacted := int64(w.header.RecordCount) <= w.header.LastOffset-w.header.BaseOffset
	if compacted {
		return w.widen()
	}
	return nil
}

// widen extends a result of one block by the next block of the same append. Compaction may have removed the requested offset
// and all later ones from the first block, and the reader would then make no progress.
func (w *walk) widen() error {
	firstEnd, err := w.blockEnd(w.start, w.headerPosition, &w.header)
	if err != nil {
		return err
	}
	appendEnd := w.headerPosition + int64(w.header.Length)
	if w.end > firstEnd || firstEnd >= appendEnd {
		return nil
	}

	w.end, err = w.blockEnd(firstEnd, w.headerPosition, &w.header)
	return err
}

// bytes returns the range [pos, pos+n) after making sure that accessing it will not wait for the disk. A range past the
// published end is ErrCorrupt.
func (w *walk) bytes(pos, n int64) ([]byte, error) {
	end := pos + n
	if end > w.limit {
		return nil, fmt.Errorf("%w: %s at %d: %d bytes wanted, %d published", ErrCorrupt, w.segment.path, pos, n, w.limit)
	}

	if pos < w.residentFrom || end > w.residentTo {
		ahead := min(w.limit, max(end, pos+residencyStep))
		if !w.mapping.Resident(pos, ahead) {
			var err error
			ahead, err = w.loadCold(pos, end, ahead)
			if err != nil {
				return nil, err
			}
		}
		if pos > w.residentTo || pos < w.residentFrom {
			w.residentFrom = pos
		}
		w.residentTo = ahead
	}
	return w.mapping.Slice(pos, end), nil
}

// loadCold makes [pos, end) resident when part of the longer range [pos, ahead) is not. It returns the end of what is resident now.
func (w *walk) loadCold(pos, end, ahead int64) (int64, error) {
	if w.mapping.Resident(pos, end) { // Only the pages ahead are cold.
		return end, nil
	}
	if !w.blocking {
		return 0, ErrNeedsLoad
	}

	sh := w.segment.shard
	sh.throughput.noteLoad(w.mapping, pos, ahead)
	err := sh.store.load(w.mapping, pos, ahead)
	if err != nil && ahead > end { // The unreadable part may lie beyond end.
		ahead = end
		err = sh.store.load(w.mapping, pos, end)
	}
	if err != nil {
		return 0, fmt.Errorf("load segment %s at %d: %w: %w", w.segment.path, pos, ErrStorage, err)
	}
	return ahead, nil
}

// parseHeader reads the append header at a position.
func (w *walk) parseHeader(pos int64, h *model.AppendHeader) error {
	b, err := w.bytes(pos, model.HeaderSize)
	if err != nil {
		return err
	}

	if err := h.Parse(b, w.segment.shard.identity); err != nil {
		return fmt.Errorf("%w: %s at %d: %w", ErrCorrupt, w.segment.path, pos, err)
	}
	if pos+int64(h.Length) > w.limit {
		return fmt.Errorf("%w: %s at %d: append of %d bytes, %d published", ErrCorrupt, w.segment.path, pos,
			h.Length, w.limit)
	}
	return nil
}

// land verifies the bytes that an index entry points to. It parses the header of their append into h, and returns its position.
func (w *walk) land(e *ondisk.IndexEntry, h *model.AppendHeader) (position int64, err error) {
	position = e.Position
	if e.Block {
		b, err := w.bytes(e.Position, blockPrefixBytes)
		if err != nil {
			return 0, err
		}
		var block model.BlockHeader
		if err := block.Parse(b); err != nil {
			return 0, fmt.Errorf("%w: %s at %d: %w", ErrCorrupt, w.segment.path, e.Position, err)
		}

		position -= int64(block.Back)
		if position < ondisk.SegmentHeaderSize || ondisk.FirstOffset(b) != e.Offset {
			return 0, fmt.Errorf("%w: %s at %d: block %d back with offset %d instead of %d", ErrCorrupt,
				w.segment.path, e.Position, block.Back, ondisk.FirstOffset(b), e.Offset)
		}
	}

	if err := w.parseHeader(position, h); err != nil {
		return 0, err
	}

	// Compaction may have removed the first appends of a segment.
	before := e.Offset < h.BaseOffset && position != ondisk.SegmentHeaderSize
	if before || e.Offset > h.LastOffset || e.Position >= position+int64(h.Length) {
		return 0, fmt.Errorf("%w: %s at %d: append of offsets %d to %d instead of %d", ErrCorrupt,
			w.segment.path, e.Position, h.BaseOffset, h.LastOffset, e.Offset)
	}
	return position, nil
}

// seek finds the append that holds the offset, or the first above it, and in it the block.
func (w *walk) seek() error {
	pos, err := w.land(&w.from, &w.header)
	if err != nil {
		if isNeedsLoad(err) {
			return err
		}
		return fmt.Errorf("%w: %w", errBadLanding, err)
	}

	// If the entry is a block of the wanted append, the search for the block can begin there.
	fromBlock := w.from.Block && w.header.LastOffset >= w.offset
	for w.header.LastOffset < w.offset {
		if pos-w.from.Position > walkMax {
			return errThinIndex
		}

		next := pos + int64(w.header.Length)
		expect := w.header.LastOffset + 1
		if err := w.parseHeader(next, &w.header); err != nil {
			return err
		}
		if w.header.BaseOffset < expect {
			return fmt.Errorf("%w: %s at %d: offset %d after %d", ErrCorrupt, w.segment.path, next,
				w.header.BaseOffset, expect-1)
		}
		pos = next
	}

	w.headerPosition = pos
	w.start = pos
	w.atBlock = false
	if w.header.BlockCount < 2 || w.offset <= w.header.BaseOffset {
		return nil
	}
	first := pos + model.HeaderSize
	if fromBlock {
		first = w.from.Position
	}
	return w.seekBlock(first)
}

// seekBlock skips the append's blocks that end before the offset. It does not verify their checksums: the reader verifies the
// block that it serves, which would expose a wrong choice.
func (w *walk) seekBlock(pos int64) error {
	first := w.headerPosition + model.HeaderSize
	for {
		var block model.BlockHeader
		b, err := w.bytes(pos, model.BlockHeaderSize)
		if err != nil {
			return err
		}
		if err := block.Parse(b); err != nil {
			return fmt.Errorf("%w: %s at %d: %w", ErrCorrupt, w.segment.path, pos, err)
		}

		next := pos + int64(block.Size())
		if block.Last || next >= w.headerPosition+int64(w.header.Length) {
			break
		}
		b, err = w.bytes(next, blockPrefixBytes)
		if err != nil {
			return err
		}
		if ondisk.FirstOffset(b) > w.offset {
			break
		}
		pos = next
	}

	if pos != first {
		w.start = pos
		w.atBlock = true
	}
	return nil
}

// measure finds the end of the bytes to serve: the last block boundary at or before the requested end, but at least one block.
func (w *walk) measure() error {
	w.wantedEnd = w.start + min(w.maxBytes, w.limit-w.start)
	if w.wantedEnd >= w.limit {
		w.end = w.limit
		return nil
	}

	w.floor, w.hasFloor = w.segment.index.FloorPosition(w.segment.base, w.wantedEnd)
	if w.hasFloor && w.wantedEnd-w.floor.Position < (w.wantedEnd-w.start)/8 { // The index is close enough, and spares reading headers.
		w.end = w.floor.Position
		return nil
	}

	// Walk block by block, from the index entry if it lies after the start and can be verified.
	pos := w.start
	header, headerPosition := &w.header, w.headerPosition
	if w.hasFloor && w.floor.Position > w.start {
		floorHeaderPosition, err := w.land(&w.floor, &w.nextHeader)
		if err == nil {
			pos = w.floor.Position
			header, headerPosition = &w.nextHeader, floorHeaderPosition
		} else if isNeedsLoad(err) {
			w.end = w.floor.Position
			return nil
		}
	}

	w.end = pos
	for w.end < w.limit {
		end, err := w.blockEnd(w.end, headerPosition, header)
		if err != nil {
			if w.end > w.start {
				return nil // serve what was found so far
			}
			return err
		}
		if end > w.wantedEnd && w.end > w.start {
			return nil
		}

		w.end = end
		if end >= w.wantedEnd {
			return nil
		}
		if end == headerPosition+int64(header.Length) && end < w.limit {
			header, headerPosition = &w.nextHeader, end
			if err := w.parseHeader(end, header); err != nil {
				return nil // The next read begins at this header, and deals with the error.
			}
		}
	}
	return nil
}

// blockEnd returns the end of the block at pos. If pos is an append header, it returns the end of the append's first block.
func (w *walk) blockEnd(pos, headerPosition int64, header *model.AppendHeader) (int64, error) {
	if pos == headerPosition {
		if header.BlockCount < 2 {
			return pos + int64(header.Length), nil
		}
		pos += model.HeaderSize
	}

	b, err := w.bytes(pos, model.BlockHeaderSize)
	if err != nil {
		return 0, err
	}
	var block model.BlockHeader
	if err := block.Parse(b); err != nil {
		return 0, fmt.Errorf("%w: %s at %d: %w", ErrCorrupt, w.segment.path, pos, err)
	}

	end := pos + int64(block.Size())
	if end > headerPosition+int64(header.Length) {
		return 0, fmt.Errorf("%w: %s at %d: block passes its append's end", ErrCorrupt, w.segment.path, pos)
	}
	return end, nil
}
