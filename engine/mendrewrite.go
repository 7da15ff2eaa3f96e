package engine

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"millrace/diskio"
	"millrace/engine/compact"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

const (
	rewriteBufferBytes = 256 << 10
	// rewriteBackBytes bounds the dirty pages of a rewrite, since the kernel throttles all writers when there are many.
	rewriteBackBytes = 8 << 20
)

// rewrite writes the next generation of the damaged segment, with all that the donors have of its damage, and swaps it in as
// compaction would.
func (sh *Shard) rewrite(d Damage, donors []Donor) error {
	s, store := d.segment, sh.store
	cuts := sh.cleaned.cuts.Load()
	if err := sh.sealAndRecord(s); err != nil {
		return err
	}
	old := compact.Segment{Path: s.path, Meta: s.meta()}
	if free, err := store.fs.Free(sh.dir); err == nil && free-old.Meta.Bytes < store.opts.ReserveBytes {
		return fmt.Errorf("rewrite segment %s of %d bytes: %w", s.path, old.Meta.Bytes, errSpaceLow)
	}
	w := &segmentRewrite{old: s, target: d, donors: donors, known: sh.Damage()}
	w.out.Meta = old.Meta
	w.out.Meta.Generation++
	w.out.Path = filepath.Join(sh.dir, ondisk.SegmentFileName(s.number, w.out.Meta.Generation))
	unfinished := fmt.Sprintf(".%x%s", time.Now().UnixNano(), ondisk.UnfinishedSuffix)
	err := w.create(w.out.Path + unfinished)
	if err == nil {
		err = sh.swapIn([]*segment{s}, []compact.Segment{old}, cuts, &w.out, unfinished)
	}
	if err != nil {
		_ = store.fs.Remove(w.out.Path + unfinished) // On failure, the next start removes the file.
		return fmt.Errorf("rewrite segment %s: %w", s.path, err)
	}
	store.space.wrote(w.out.Meta.Bytes)
	sh.mu.Lock()
	sh.transactions.trim(sh.Cleaned()) // The donor may have removed the abort markers that readers would wait for.
	sh.mu.Unlock()
	sh.wantCompacted(w.cleaned) // It may also have removed the markers of records that this log still has.
	return nil
}

func (sh *Shard) sealAndRecord(s *segment) error {
	if !s.sealed.Load() {
		sh.rollAndWait()
	}
	if !s.recorded.Load() {
		if err := errors.Join(sh.store.markUnclean(), sh.store.checkpointer.checkpointAll([]*Shard{sh})); err != nil {
			return err
		}
	}
	if !s.recorded.Load() {
		return errLogChanged
	}
	return nil
}

// segmentRewrite is one rewrite in progress.
type segmentRewrite struct {
	old    *segment
	target Damage
	donors []Donor
	known  []Damage

	file        diskio.File
	buffer      *bufio.Writer
	out         compact.Output
	index       segmentIndex
	next        int64 // offset after the last append
	epoch       int32 // of that append
	writtenBack int64
	cleaned     int64 // the furthest that a donor has compacted
}

// create writes the file and fsyncs it.
func (w *segmentRewrite) create(path string) (err error) {
	sh, m := w.old.shard, &w.out.Meta
	if w.file, err = sh.store.fs.Create(path); err != nil {
		return fmt.Errorf("%w: %w", ErrStorage, err)
	}
	defer w.file.Close()
	w.buffer = bufio.NewWriterSize(io.NewOffsetWriter(w.file, 0), rewriteBufferBytes)
	w.buffer.Write(segmentHeaderOf(sh.id, m))
	w.index.reset(true)
	w.next, m.Bytes, m.MaxTimestamp, m.MaxTimestampBase = m.Base, ondisk.SegmentHeaderSize, ondisk.NoTimestamp, -1
	if err := w.old.withFile(w.copy); err != nil {
		return err
	}
	if w.next < m.End { // The end offset of a segment must follow from its file.
		err = w.add(ondisk.AppendGap(nil, sh.identity, max(w.epoch, sh.EpochAt(m.End-1)), w.next, m.End))
	}
	w.out.Index = w.index.entries
	// A failed fsync is harmless here, since the file is then discarded.
	if err = errors.Join(err, w.buffer.Flush(), w.file.Sync()); err != nil {
		return fmt.Errorf("%w: %w", ErrStorage, err)
	}
	return nil
}

func (w *segmentRewrite) copy(file io.ReaderAt) error {
	for scan := w.old.surveyFrom(file, w.old.base); scan.More(); {
		st, stored, err := w.old.step(scan)
		if err == nil && st.Err != nil {
			err = w.replace(Damage{Stretch: st, segment: w.old})
		} else if err == nil {
			err = w.add(stored)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// replace writes what the donors have of one stretch of damage, and placeholders for the rest.
func (w *segmentRewrite) replace(d Damage) error {
	// A read may fail only once, and a placeholder must never take the place of intact records.
	if !slices.ContainsFunc(w.known, func(known Damage) bool { return known.Same(&d) }) {
		return errLogChanged
	}
	c := w.old.shard.newCollector(d, w.donors)
	for c.more() {
		piece, err := c.piece()
		if err == nil {
			err = w.add(piece)
		}
		if err != nil {
			return err
		}
	}
	w.cleaned = max(w.cleaned, c.cleaned)
	switch {
	case d.Unreadable && c.doubted:
		return fmt.Errorf("offsets %d to %d are unreadable, and a replica that may have them has not answered", d.Base, d.End-1)
	case d.Same(&w.target):
		return c.failure()
	case c.uncommitted:
		return ErrUncommittedDamage
	}
	return nil
}

// add writes and indexes whole appends.
func (w *segmentRewrite) add(appends []byte) error {
	m := &w.out.Meta
	for h := (model.AppendHeader{}); len(appends) > 0; appends = appends[h.Length:] {
		if err := h.Parse(appends, w.old.shard.identity); err != nil {
			return err
		}
		if h.BaseOffset < w.next {
			return fmt.Errorf("%w: offset %d after %d", model.ErrOrder, h.BaseOffset, w.next-1)
		}
		first := ondisk.IndexEntry{Offset: h.BaseOffset, Position: m.Bytes, MaxBefore: m.MaxTimestamp}
		ondisk.IndexCandidates(first, appends[:h.Length], h.MaxTimestamp, func(e ondisk.IndexEntry) { w.index.add(e) })
		if h.MaxTimestamp > m.MaxTimestamp {
			m.MaxTimestamp, m.MaxTimestampBase = h.MaxTimestamp, h.BaseOffset
		}
		if _, err := w.buffer.Write(appends[:h.Length]); err != nil {
			return fmt.Errorf("%w: %w", ErrStorage, err)
		}
		w.next, w.epoch, m.Bytes = h.LastOffset+1, h.LeaderEpoch, m.Bytes+int64(h.Length)
	}
	if dirty := m.Bytes - int64(w.buffer.Buffered()) - w.writtenBack; dirty >= rewriteBackBytes {
		w.writtenBack += dirty
		return w.file.WriteBack(w.writtenBack-dirty, dirty, true)
	}
	return nil
}

// segmentHeaderOf encodes the header of a segment's file.
func segmentHeaderOf(id model.ShardID, m *ondisk.SegmentMeta) []byte {
	b := make([]byte, ondisk.SegmentHeaderSize)
	h := m.Header(id)
	h.Put(b)
	return b
}
