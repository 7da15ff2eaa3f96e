package engine

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"

	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/rewrite"
)

// segmentRewrite writes the next generation of a segment and swaps it in, as compaction would. It serves repair and reclaim. The
// result counts as compacted only if the old segment did, or if it lacks records that the old one may have had.
type segmentRewrite struct {
	old *segment
	// from is the offset from which records are kept. An append that spans it is kept whole.
	from int64
	// bytesMax is about the size of the new file.
	bytesMax int64
	// replace is called for each extent that is damaged, and adds what takes its place.
	replace func(Damage) error

	writer ondisk.SegmentWriter
	begun  bool  // the new file has been created
	epoch  int32 // of the last append
}

// refuseDamage is the replace of a rewrite that has no other copy of the records.
func refuseDamage(d Damage) error {
	return fmt.Errorf("offset %d must be repaired first: %w", d.Base, ErrCorrupt)
}

// checkRoom fails if so many more bytes of the new file would reach into the disk's reserve.
func (w *segmentRewrite) checkRoom(bytes int64) error {
	sh := w.old.shard
	if free, err := sh.store.fs.Free(sh.dir); err == nil && free-bytes < sh.store.opts.ReserveBytes {
		return fmt.Errorf("rewrite segment %s with %d bytes: %w", w.old.path, bytes, errSpaceLow)
	}
	return nil
}

// run seals the segment, copies it and swaps in the copy. It blocks, and yields the disk to clients. After an error the unfinished copy
// is deleted.
func (w *segmentRewrite) run() error {
	s := w.old
	sh := s.shard
	truncations := sh.compaction.truncations.Load()
	if err := sh.sealAndRecord(s); err != nil {
		return err
	}

	old := rewrite.Segment{Path: s.path, Meta: s.meta()}
	suffix := unfinishedSuffix()
	defer func() { sh.store.NoteFailedChecks(sh.id, w.writer.FailedChecks()) }()
	w.writer.WindowBytes = max(2*sh.store.io.Piece(), 2*ondisk.WriteBytes)
	w.writer.ChunkBytes = sh.store.opts.ChunkBytes
	w.writer.GrownShare = old.Meta.GrownShare()
	w.writer.Unpack = s.unpacked() // A donor may have the appends packed.
	w.writer.Pace = func(bytes int) error {
		sh.store.GiveWay(int64(bytes))
		sh.store.space.Wrote(int64(bytes))
		return nil
	}
	defer w.writer.Abandon()

	background := backgroundIO{store: sh.store}
	err := background.fromCache(s, func(file io.ReaderAt) error { return w.copy(file, old.Meta, suffix) })
	var done rewrite.Output
	if err == nil {
		done.WrittenSegment, err = w.writer.Finish(old.Meta.End)
	}
	if err == nil {
		err = s.recreateIfMissing()
	}
	if err == nil {
		err = sh.swapIn([]*segment{s}, []rewrite.Segment{old}, truncations, &done, suffix)
	}
	if err != nil {
		return fmt.Errorf("rewrite segment %s: %w", s.path, err)
	}

	w.writer.HandedOver()
	return nil
}

// recreateIfMissing gives a missing segment an empty file. A start that found only the next generation, before that is recorded,
// would take the index store for an old one.
func (s *segment) recreateIfMissing() error {
	store := s.shard.store
	_, err := ondisk.SegmentDiskBytes(store.fs, s.path)
	if !errors.Is(err, fs.ErrNotExist) || s.removed.Load() {
		return nil
	}

	file, err := ondisk.CreateSegment(store.fs, s.path)
	if err != nil {
		return err
	}
	return errors.Join(file.Close(), store.syncDir(s.shard.dir))
}

// unfinishedSuffix returns a suffix for files that are being written. It is random, since compaction, compression and repair may begin
// the same generation at once. The next start removes the files that are left.
func unfinishedSuffix() string {
	return fmt.Sprintf(".%x%s", rand.Uint64(), ondisk.UnfinishedSuffix)
}

// sealAndRecord seals a segment and checkpoints the shard, so that recovery begins after the segment. The checkpoint also saves the
// state that only the segment's records could rebuild.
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

// copy writes the old segment, which m describes, to a new file with the given suffix. That file is created at the first extent that
// is kept, which decides its base offset. If nothing is left to keep, it returns errLogChanged.
func (w *segmentRewrite) copy(file io.ReaderAt, m ondisk.SegmentMeta, suffix string) error {
	s := w.old
	sh := s.shard
	for scan := s.scanFrom(file, w.from); scan.More(); {
		e, stored, err := s.step(scan)
		if err != nil {
			return err
		}
		if e.End <= w.from && w.from > s.base {
			continue // The scan begins at an index entry, which may lie before w.from.
		}

		if !w.begun {
			w.begun = true
			m.Generation++
			m.Uncompacted = !s.compacted
			m.Base = min(e.Base, w.from)
			if err := w.writer.Create(sh.store.fs, sh.dir, suffix, sh.id, m, w.bytesMax); err != nil {
				return err
			}
		}

		if e.Err != nil {
			err = w.replace(Damage{Extent: e, segment: s})
		} else {
			err = w.add(stored)
		}
		if err != nil {
			return err
		}
	}

	if !w.begun {
		return errLogChanged
	}

	// The end offset of a segment must follow from its file, so the offsets after the last append are written as a gap.
	epoch := max(w.epoch, sh.EpochAt(m.End-1))
	return w.addForeign(ondisk.AppendGap(nil, sh.identity, epoch, w.writer.Next(), m.End))
}

// addForeign writes whole appends that are not from the old segment. A donor may have compacted them.
func (w *segmentRewrite) addForeign(appends []byte) error {
	var h model.AppendHeader
	for rest := appends; len(rest) > 0; rest = rest[h.Length:] {
		if err := h.Parse(rest, w.old.shard.identity); err != nil {
			return err
		}
		thinned := int64(h.RecordCount) <= h.LastOffset-h.BaseOffset
		if thinned && !ondisk.IsPlaceholder(rest, h.Identity) {
			w.writer.MarkCompacted()
		}
	}
	return w.add(appends)
}

// add writes whole appends.
func (w *segmentRewrite) add(appends []byte) error {
	var h model.AppendHeader
	for len(appends) > 0 {
		if err := h.Parse(appends, w.old.shard.identity); err != nil {
			return err
		}
		if err := w.writer.Add(&h, appends[:h.Length]); err != nil {
			return err
		}
		w.epoch = h.LeaderEpoch
		appends = appends[h.Length:]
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
