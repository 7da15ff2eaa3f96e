package engine

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"millrace/engine/compact"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// rewrite writes the next generation of a segment and swaps it in, as compaction would. It serves repair and reclaim.
type rewrite struct {
	old *segment
	// from is the offset from which records are kept. An append that spans it is kept whole.
	from int64
	// bytesMax is about the size of the new file.
	bytesMax int64
	// replace is called for each extent that is damaged, and adds what takes its place.
	replace func(Damage) error

	writer ondisk.SegmentWriter
	begun  bool
	epoch  int32 // of the last append
}

// run blocks, and gives way to clients.
func (w *rewrite) run() error {
	s, sh := w.old, w.old.shard
	cuts := sh.compaction.truncations.Load()
	if err := sh.sealAndRecord(s); err != nil {
		return err
	}
	old := compact.Segment{Path: s.path, Meta: s.meta()}
	suffix := unfinishedSuffix()
	w.writer.WindowBytes = max(2*sh.store.io.Piece(), 2*ondisk.WriteBytes)
	w.writer.Pace = func(bytes int) error {
		sh.store.GiveWay(int64(bytes))
		sh.store.space.wrote(int64(bytes))
		return nil
	}
	defer w.writer.Abandon()
	background := backgroundIO{store: sh.store}
	err := background.fromCache(s, func(file io.ReaderAt) error { return w.copy(file, old.Meta, suffix) })
	var done compact.Output
	if err == nil {
		done.WrittenSegment, err = w.writer.Finish(old.Meta.End)
	}
	if err == nil {
		err = s.recreateIfMissing()
	}
	if err == nil {
		err = sh.swapIn([]*segment{s}, []compact.Segment{old}, cuts, &done, suffix)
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
	if _, err := store.fs.Size(s.path); !errors.Is(err, fs.ErrNotExist) || s.removed.Load() {
		return nil
	}
	file, err := store.fs.Create(s.path)
	if err != nil {
		return err
	}
	return errors.Join(file.Close(), store.syncDir(s.shard.dir))
}

// unfinishedSuffix returns a suffix for files that are being written. The next start removes those that are left.
func unfinishedSuffix() string {
	return fmt.Sprintf(".%x%s", time.Now().UnixNano(), ondisk.UnfinishedSuffix)
}

// sealAndRecord moves recovery past the segment. The checkpoint also saves the state that only its records could rebuild.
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

func (w *rewrite) copy(file io.ReaderAt, m ondisk.SegmentMeta, suffix string) error {
	s, sh := w.old, w.old.shard
	for scan := s.scanFrom(file, w.from); scan.More(); {
		e, stored, err := s.step(scan)
		if err != nil {
			return err
		} else if e.End <= w.from && w.from > s.base {
			continue
		}
		if !w.begun {
			m.Generation, m.Base, w.begun = m.Generation+1, min(e.Base, w.from), true
			err = w.writer.Create(sh.store.fs, sh.dir, suffix, sh.id, m, w.bytesMax)
		}
		if err == nil && e.Err != nil {
			err = w.replace(Damage{Extent: e, segment: s})
		} else if err == nil {
			err = w.add(stored)
		}
		if err != nil {
			return err
		}
	}
	if !w.begun {
		return errLogChanged
	}
	// The end offset of a segment must follow from its file.
	return w.add(ondisk.AppendGap(nil, sh.identity, max(w.epoch, sh.EpochAt(m.End-1)), w.writer.Next(), m.End))
}

// add writes whole appends.
func (w *rewrite) add(appends []byte) error {
	for h := (model.AppendHeader{}); len(appends) > 0; appends = appends[h.Length:] {
		if err := h.Parse(appends, w.old.shard.identity); err != nil {
			return err
		}
		if err := w.writer.Add(&h, appends[:h.Length]); err != nil {
			return err
		}
		w.epoch = h.LeaderEpoch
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
