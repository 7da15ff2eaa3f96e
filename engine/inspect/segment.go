package inspect

import (
	"errors"
	"fmt"
	"io"
	"math"

	"millrace/engine/journal"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/packed"
)

// walk verifies one segment, using ordinary reads rather than a mapping. It sees the file as it would be after a replay of the journal.
// last says that no later segment has records. Damage goes to the visitor.
func (d *shardInspection) walk(s *SegmentInfo, last bool) error {
	v := d.visitor
	file, err := ondisk.OpenSegment(d.fs, s.Path)
	if err != nil {
		return v.damage(&Corruption{Path: s.Path, Offset: -1, Err: err})
	}
	defer file.Close()

	var f journal.SegmentReader = file
	if s.Generation == 1 { // The journal has entries for no other.
		f = d.journal.Overlay(journal.Segment{Shard: s.Shard, Number: s.Number, Created: s.Created}, f)
	}
	size, err := f.Size()
	if err != nil {
		return v.damage(&Corruption{Path: s.Path, Offset: -1, Err: err})
	}
	s.FileBytes = size.LogBytes

	if v.Segment != nil {
		if err := v.Segment(s); errors.Is(err, ErrSkipSegment) {
			return nil
		} else if err != nil {
			return err
		}
	}

	w := segmentWalk{
		info:      s,
		file:      f,
		chunks:    file.Chunks(),
		last:      last,
		start:     d.info.LogStart,
		visitor:   v,
		epoch:     math.MinInt32,
		recorded:  d.recordedBytes(s.Number),
		endOffset: s.Limit,
	}
	if c := d.checkpoint(); c != nil {
		w.checkpointed = c.Segment > s.Number
	}
	if last {
		w.endOffset = d.recordedEnd(s)
	}

	skipped := false
	for !w.done {
		if err := w.step(); errors.Is(err, ErrSkipSegment) {
			skipped = true
			break
		} else if err != nil {
			return err
		}
	}
	if !skipped {
		if err := w.compare(); err != nil {
			return err
		}
	}

	if v.End != nil {
		return v.End(s)
	}
	return nil
}

// segmentWalk reads a segment's appends in order.
type segmentWalk struct {
	reader  packed.Reader
	info    *SegmentInfo
	file    io.ReaderAt
	chunks  *ondisk.ChunkTable // nil unless the segment is compressed
	last    bool               // the log ends in this segment, so a write may be in progress
	start   int64              // the log start; gaps below it are harmless
	visitor *Visitor
	epoch   int32 // the leader epoch of the previous append
	buffer  []byte
	done    bool
	damaged bool
	// recorded is the size that the index store records for the segment, or 0 if it records none.
	recorded     int64
	endOffset    int64 // offset after the segment, 0 if it is not known
	checkpointed bool  // a checkpoint lies in a later segment, so recovery does not scan this one
	records      bool  // the segment has at least one record
	lost         bool  // some of its records were given up
	rereads      int   // how often the current append has been read again
}

// compare reports a segment that was given up, or is shorter than recorded.
func (w *segmentWalk) compare() error {
	s := w.info
	givenUp := !w.records && (w.lost || s.FileBytes < w.recorded) && s.EndOffset >= s.Limit
	if givenUp && w.visitor.Note != nil {
		return w.visitor.Note(fmt.Sprintf("%s: offsets %d to %d are lost, and consumers skip them", s.Path, s.BaseOffset, s.Limit-1))
	}

	if w.damaged || s.Bytes >= w.recorded || s.EndOffset >= s.Limit {
		return nil
	}
	return w.broken(fmt.Errorf("%w: appends are missing", ondisk.ErrCorrupt))
}

// step verifies and visits the next append. It sets done at the end of the segment and at damage. At bytes that may be a write in
// progress, it may pause and return without advancing, so that the next step reads them again.
func (w *segmentWalk) step() error {
	s := w.info
	if s.EndOffset >= s.Limit || s.Bytes >= s.FileBytes {
		w.done = true
		if s.EndOffset < s.Limit && !w.last && s.Limit > w.start {
			return w.broken(fmt.Errorf("%w: offsets %d to %d are missing", ondisk.ErrCorrupt, s.EndOffset, s.Limit-1))
		}
		return nil
	}

	head, err := w.read(s.Bytes, model.HeaderSize)
	if err != nil && w.chunks != nil {
		return w.brokenChunk(err)
	} else if err != nil {
		return w.broken(err)
	}
	var h model.AppendHeader
	err = h.Parse(head, s.Shard.Identity())
	if err != nil && w.chunks != nil && s.EndOffset < w.endOffset { // A damaged chunk reads as zeros.
		return w.brokenChunk(ondisk.ErrCorrupt)
	} else if err != nil {
		return w.end(err)
	}
	if h.LastOffset >= s.Limit {
		w.done = true // the log was truncated here
		return nil
	}
	if s.Bytes+int64(h.Length) > s.FileBytes {
		w.done = true
		if w.last {
			return nil // a write in progress
		}
		return w.broken(model.ErrShort)
	}

	b, err := w.read(s.Bytes, int(h.Length))
	if err != nil {
		return w.broken(err)
	}
	expect := s.EndOffset
	h, _, err = ondisk.ScanAppend(b, s.Compacted, s.Shard.Identity(), expect, w.epoch)
	if err != nil {
		return w.unverified(int64(len(b)), err)
	}
	if err := w.visit(&h, b); err != nil {
		return err
	}

	w.epoch = h.LeaderEpoch
	w.lost = w.lost || h.Lost()
	w.records = w.records || (h.RecordCount > 0 && !h.Lost())
	w.rereads = 0
	s.Bytes += int64(h.Length)
	s.EndOffset = h.LastOffset + 1
	return nil
}

// end decides whether bytes that are not an append header are the end of the log or damage.
func (w *segmentWalk) end(cause error) error {
	if !w.last {
		return w.broken(cause)
	}
	if zero, err := ondisk.AllZero(w.file, w.info.Bytes, w.info.FileBytes); err != nil {
		return w.broken(err)
	} else if !zero {
		return w.unverified(model.HeaderSize, cause)
	}
	w.done = true
	return nil
}

// brokenChunk is broken for the chunk that begins at the current position. That position is not its place in the file.
func (w *segmentWalk) brokenChunk(cause error) error {
	s := w.info
	chunk := "a compressed chunk"
	if following := w.chunks.From(s.EndOffset); len(following) > 0 && following[0].LogPosition == s.Bytes {
		chunk = fmt.Sprintf("the compressed chunk at byte %d of the file", following[0].Position)
	}
	if next := w.nextGood(); next > 0 {
		return w.broken(fmt.Errorf("%w in %s, so offsets %d to %d cannot be read", cause, chunk, s.EndOffset, next-1))
	}
	return w.broken(fmt.Errorf("%w in %s", cause, chunk))
}

// broken ends the walk and reports damage at the current position. Damage below the log start is only worth a note.
func (w *segmentWalk) broken(err error) error {
	w.done = true
	w.damaged = true

	nextGood := w.nextGood()
	if nextGood > 0 && nextGood <= w.start && w.visitor.Note != nil {
		return w.visitor.Note(fmt.Sprintf("%s has damage in deleted records, below offset %d, and is not read further", w.info.Path, nextGood))
	}

	switch {
	case w.chunks != nil: // The sizes on record are those of the decoded bytes, and no write of a chunk is torn.
	case w.info.FileBytes < w.recorded:
		err = fmt.Errorf("%w: the file has %d bytes, %d are on record", err, w.info.FileBytes, w.recorded)
	case w.info.Bytes < w.recorded:
		err = fmt.Errorf("%w: %d bytes are on record", err, w.recorded)
	case !w.checkpointed:
		err = fmt.Errorf("%w: no checkpoint covers this place, so a start may take it for a torn write, end the log here and keep "+
			"later segments as *.cut; restore the damaged or missing file, or index/, from a backup first", err)
	}
	return w.visitor.damage(&Corruption{Path: w.info.Path, Position: w.info.Bytes, Offset: w.info.EndOffset, NextGood: nextGood, Err: err})
}

// nextGood returns the base offset of the first intact append after the damage, or else the offset after the segment.
func (w *segmentWalk) nextGood() int64 {
	s := w.info
	scan := ondisk.Scanner{File: w.file, Identity: s.Shard.Identity(), Position: s.Bytes, Size: s.FileBytes, End: s.Limit}
	if next, stored, _ := scan.Find(s.EndOffset); stored != nil && next.Base > s.EndOffset {
		return next.Base
	}
	if w.endOffset > s.EndOffset {
		return w.endOffset
	}
	return 0
}

// visit shows a verified append and its records to the visitor. A placeholder is damage, unless it is below the log start.
func (w *segmentWalk) visit(h *model.AppendHeader, b []byte) error {
	if w.visitor.Append != nil {
		if err := w.visitor.Append(w.info, w.info.Bytes, h); err != nil {
			return err
		}
	}
	if w.visitor.Stored != nil {
		w.visitor.Stored(h, b)
	}

	placeholder := ondisk.IsPlaceholder(b, h.Identity)
	if placeholder && h.LastOffset >= w.start {
		return w.visitor.damage(&Corruption{
			Path:     w.info.Path,
			Position: w.info.Bytes,
			Offset:   h.BaseOffset,
			NextGood: h.LastOffset + 1,
			Err:      ondisk.ErrPlaceholder,
		})
	}
	if placeholder || w.visitor.Record == nil {
		return nil
	}

	w.reader.Reset(packed.Whole(h, b))
	for w.reader.Next() {
		if err := w.visitor.Record(w.info, h, &w.reader.Record); err != nil {
			return err
		}
	}
	return w.reader.Err()
}

// read returns up to n bytes at a position, fewer at the end of the file.
func (w *segmentWalk) read(position int64, n int) ([]byte, error) {
	if cap(w.buffer) < n {
		w.buffer = make([]byte, n)
	}
	got, err := w.file.ReadAt(w.buffer[:n], position)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return w.buffer[:got], nil
}
