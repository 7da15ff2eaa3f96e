package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"millrace/diskio"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/setaside"
)

// collectSegments fills r.segments from the shard's directory, oldest first, and deletes leftover files on the way. It returns
// errRecordLost if the index store is out of date. A recorded segment without a file is an error too, unless listMissing leaves it to a
// repair from other replicas.
func (r *shardRecovery) collectSegments() error {
	sh := r.shard
	store := sh.store
	names, err := store.fs.List(sh.dir)
	if err != nil {
		return fmt.Errorf("list %s: %w", sh.dir, err)
	}

	r.metas = make(map[uint64]*ondisk.SegmentMeta)
	r.sizes = make(map[uint64]int64)
	for i := range r.known.Segments {
		m := &r.known.Segments[i]
		r.metas[m.Number] = m
		sh.nextNumber = max(sh.nextNumber, m.Number+1)

		// The index store does not say what a rewrite has done. A start reads no header for what compaction is known to have passed.
		if !m.Compressed && m.Compacted() && m.End > r.known.Cleaned.UpTo {
			m.Uncompacted, err = r.uncompacted(m.Number, m.Generation)
			if err != nil {
				return err
			}
		}
	}

	files := make(map[uint64][]segmentFile)
	for _, name := range names {
		path := filepath.Join(sh.dir, name)
		number, generation, ok := ondisk.ParseSegmentName(name)
		if !ok {
			r.handleOtherFile(name, path)
			continue
		}
		sh.nextNumber = max(sh.nextNumber, number+1)
		files[number] = append(files[number], segmentFile{number: number, generation: generation, path: path})
	}

	if err := r.checkIndexCurrent(files); err != nil {
		return err
	}
	if err := r.listMissing(files); err != nil {
		return err
	}

	for _, number := range slices.Backward(slices.Sorted(maps.Keys(files))) { // A later segment may show that an earlier one is dead.
		if err := r.choose(files[number]); err != nil {
			return err
		}
	}

	// choose has taken every segment that has a file out of r.metas.
	for number := range r.metas {
		path := filepath.Join(sh.dir, ondisk.SegmentFileName(number, r.metas[number].Generation))
		return fmt.Errorf("segment %s is missing; %s without it", path, store.lostFilesRemedy())
	}
	slices.Reverse(r.segments)
	return nil
}

// segmentFile is a segment's file with the fields parsed from its name.
type segmentFile struct {
	number     uint64
	generation uint32
	path       string
	missing    bool // the file does not exist; see listMissing
}

// rewritten reports whether the file has replaced another. It was then complete and durable before it got its name.
func (f segmentFile) rewritten() bool { return f.generation > 1 }

// uncompacted reports whether the header of a later generation proves that compaction has not changed it. It fails only for a
// shortage of resources.
func (r *shardRecovery) uncompacted(number uint64, generation uint32) (bool, error) {
	sh := r.shard
	h, err := ondisk.ReadSegmentHeader(sh.store.fs, filepath.Join(sh.dir, ondisk.SegmentFileName(number, generation)))
	own := err == nil && h.Shard == sh.id && h.Number == number && h.Generation == generation
	return own && !h.Compacted(), onlyShortage(err)
}

// choose adopts the current one of a segment's files: the generation in the index store or, if none is recorded, the highest.
// Both choices are safe, because a file gets its final name only when it is complete and durable, and loses it only after the
// next generation is recorded. The other files are leftovers and are removed, unless one is a backup (recover_backup.go).
func (r *shardRecovery) choose(files []segmentFile) error {
	slices.SortFunc(files, func(a, b segmentFile) int { return int(b.generation) - int(a.generation) })
	number := files[0].number
	recorded := r.metas[number]

	var chosen *segment
	var current string
	for _, f := range files {
		if recorded != nil && f.generation != recorded.Generation {
			continue
		}
		s, err := r.adopt(f)
		if s != nil && recorded != nil {
			s, err = r.preferBackup(s, files)
			current = f.path // It is either chosen, or replaced and gone.
		}
		if err != nil {
			return err
		}
		if s != nil {
			r.segments = append(r.segments, s)
			delete(r.metas, number)
			chosen = s
			break
		}
	}

	for _, f := range files {
		if chosen == nil || f.path == chosen.path || f.path == current {
			continue
		}
		lacksRecords := chosen.markedAsGap() || r.sizes[number] < chosen.published.Load() // The draft of a gap is only shorter.
		if lacksRecords && f.generation < chosen.generation {
			r.keepUnused(f.path) // It may be a backup that has some of the lost records.
		} else if err := r.removeLeftover(f.path); err != nil {
			return err
		}
	}
	return nil
}

// removeLeftover removes an obsolete file that compaction left behind. It keeps the file if the shard had damage and the stop was
// clean, because an operator may then have put the only backup there.
func (r *shardRecovery) removeLeftover(path string) error {
	if r.shard.store.clean && r.shard.store.hadDamage(r.shard.id) {
		r.keepUnused(path)
		return nil
	}

	r.shard.store.log.Info("segment left by compaction removed", "segment", path)
	if err := r.shard.store.fs.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove segment %s: %w", path, err)
	}
	return nil
}

// keepUnused tells the operator of a file that may be a backup, and cannot be part of the log.
func (r *shardRecovery) keepUnused(path string) {
	r.shard.store.log.Warn("segment file is not used, since compaction or a repair has replaced it: read its records with a "+
		"single broker and produce them again, then delete it", "segment", path)
}

// compacted reports whether the records of an unrecorded file are in a later segment that compaction produced.
func (r *shardRecovery) compacted(number uint64, base int64) bool {
	for i := range r.known.Segments {
		if m := &r.known.Segments[i]; m.Number > number && m.Compacted() && m.Base <= base {
			return true
		}
	}
	return false
}

// merged reports whether the records of an unrecorded file were compressed onto the end of an earlier segment.
func (r *shardRecovery) merged(number uint64, base int64) bool {
	for i := range r.known.Segments {
		if m := &r.known.Segments[i]; m.Number < number && m.Compressed && m.Base <= base && base < m.End {
			return true
		}
	}
	return false
}

// handleOtherFile handles a file that is not a segment. The engine's own leftovers are removed, and unknown files are kept. Segments
// that an earlier run has set aside are listed in r.aside. A segment number in the name is not reused.
func (r *shardRecovery) handleOtherFile(name, path string) {
	sh := r.shard
	first, suffix, _ := strings.Cut(name, ".")
	if number, _, ok := ondisk.ParseSegmentName(first + ondisk.SegmentSuffix); ok {
		sh.nextNumber = max(sh.nextNumber, number+1)
		if "."+suffix == ondisk.SegmentSuffix+deletedSuffix || strings.HasSuffix(suffix, ondisk.UnfinishedSuffix) {
			sh.store.fileReaper.remove(path, false /* tree */, 0 /* delay */)
		} else if strings.HasSuffix(name, ondisk.SegmentSuffix+setaside.CutSuffix) {
			r.aside = append(r.aside, path) //rule: a start takes over the cut files of the last
		}
		return
	}

	if name != ondisk.ShardFileName && name != ondisk.ShardFileName+".new" {
		sh.store.log.Warn("ignoring an unknown file in a shard's directory", "path", path)
	}
}

// adopt builds a segment for a file, from its entry in the index store or else from its header. It returns nil if the file is
// not part of the log. It deletes a file that is unfinished, left over from compaction, or has reappeared below the log start, and
// sets one aside that was truncated away.
func (r *shardRecovery) adopt(f segmentFile) (*segment, error) {
	sh := r.shard
	store := sh.store
	number, path := f.number, f.path
	if m := r.metas[number]; m != nil {
		if err := r.measureRecorded(f, m); err != nil {
			return nil, fmt.Errorf("size of segment %s: %w", path, err)
		}
		s := newSegment(sh, new(m.Header(sh.id)), path)
		s.restore(m)
		return s, nil
	}

	size, err := ondisk.StatSegment(store.fs, path)
	if err != nil {
		return nil, fmt.Errorf("size of segment %s: %w", path, err)
	}
	r.sizes[number] = size.LogBytes

	header, err := ondisk.ReadSegmentHeader(store.fs, path)
	garbled := errors.Is(err, ErrCorrupt)
	if err == nil && (header.Shard != sh.id || header.Number != number || header.Generation != f.generation) {
		err = fmt.Errorf("%w: header is of shard %s segment %d generation %d", ErrCorrupt, header.Shard, header.Number,
			header.Generation)
	}
	if err != nil && !errors.Is(err, ErrCorrupt) && !errors.Is(err, model.ErrVersion) {
		return nil, err // an I/O error says nothing about the file's contents
	}
	if err != nil {
		if size.LogBytes <= ondisk.SegmentHeaderSize || r.neverWritten(f, size.LogBytes) {
			// A crash interrupted the file's creation, so it holds no records.
			store.log.Info("unfinished segment removed", "segment", path, "bytes", size.DiskBytes)
			return nil, store.fs.Remove(path)
		}
		r.omitHeadless(f, garbled, err)
		return nil, nil
	}

	// The checkpoint should have recorded a segment this old, so either it has left the log or the index store has lost its entry.
	if c := r.known.Checkpoint; c != nil && number < c.Segment {
		merged := r.merged(number, header.BaseOffset) //rule: a start removes the file of a merged segment; off: false
		if merged || r.compacted(number, header.BaseOffset) {
			return nil, r.removeLeftover(path)
		}
		if r.recordLost(number, header.BaseOffset) {
			return nil, fmt.Errorf("%w: it lacks segment %s", errRecordLost, path)
		}
		if !f.rewritten() && size.LogBytes <= ondisk.SegmentHeaderSize { // It has no records, and the next segment has replaced it.
			return nil, store.fs.Remove(path)
		}
		if header.BaseOffset < r.known.LogStart {
			// A power cut undid its deletion.
			store.log.Warn("removing a deleted segment that has reappeared", "segment", path, "base_offset", header.BaseOffset)
			return nil, store.fs.Remove(path)
		}
		// A power cut undid a truncation's deletion. If the file stayed, a start without the index store would take it for part of
		// the log, once the segment that superseded it is merged into an earlier one.
		return nil, r.setAside(newSegment(sh, &header, path))
	}

	s := newSegment(sh, &header, path)
	if s.compressed {
		s.compressedBytes = size.DiskBytes
	}
	return s, nil
}

// measureRecorded notes the log bytes of a recorded segment's file. It opens only a later generation that has another size than
// recorded. That may also have another format, as a gap or a backup does, and m is corrected for both.
func (r *shardRecovery) measureRecorded(f segmentFile, m *ondisk.SegmentMeta) error {
	fsys := r.shard.store.fs
	bytes, err := ondisk.SegmentDiskBytes(fsys, f.path)
	r.sizes[f.number] = bytes
	switch {
	case f.missing:
		return nil
	case err != nil || !f.rewritten():
		return err
	case bytes == m.DiskBytes():
		r.sizes[f.number] = m.Bytes
		return nil
	}

	if header, err := ondisk.ReadSegmentHeader(fsys, f.path); err == nil {
		m.Compressed = header.Compressed
	} else if diskio.Short(err) {
		return err
	}
	if !m.Compressed {
		return nil
	}

	m.CompressedBytes = bytes
	r.sizes[f.number] = m.Bytes // If the file cannot be read, its readers and the scan report that.
	file, err := ondisk.Compressed.Open(fsys, f.path)
	if err != nil {
		return onlyShortage(err)
	}
	defer file.Close()
	size, err := file.Size()
	if err == nil {
		r.sizes[f.number] = size.LogBytes
	}
	return onlyShortage(err)
}

// omitHeadless reports an unrecorded file whose header is of no use. If that is garbled, rather than foreign or newer, the file is set
// aside, so that only one start reports it. The rename happens later: r.torn lists the files for the end of this shard's recovery, and
// r.headless the recent ones, which are a sign of loss.
func (r *shardRecovery) omitHeadless(f segmentFile, garbled bool, cause error) {
	store := r.shard.store
	checkpoint := r.known.Checkpoint
	recent := checkpoint == nil || f.number > checkpoint.Segment
	if recent {
		r.headless = append(r.headless, f.path)
	}
	if !garbled || f.rewritten() {
		store.log.Error("segment file is not used: its header is damaged or foreign", "segment", f.path, "err", cause)
		return
	}

	// A checkpoint would have recorded a durable segment. Without one, only the newest file is likely to be torn.
	level := slog.LevelError
	if checkpoint != nil || len(r.segments) == 0 {
		level = slog.LevelWarn
	}
	store.log.Log(r.ctx, level, "segment file is not used: its header is damaged, as when a power failure tears a new segment",
		"segment", f.path, "kept_as", f.path+setaside.CutSuffix, "err", cause)

	// A replica must first save the evidence of its loss; see clearTraces.
	replica := store.evidence.Member()
	if !recent || !replica {
		r.torn = append(r.torn, f.path)
	}
}

// neverWritten reports whether a power cut has left a new segment's size, but none of its bytes.
func (r *shardRecovery) neverWritten(f segmentFile, size int64) bool {
	store := r.shard.store
	checkpoint := r.known.Checkpoint
	powerCut := !store.clean && !store.evidence.Killed()
	wasDurable := f.rewritten() || (checkpoint != nil && f.number <= checkpoint.Segment)
	if !powerCut || wasDurable {
		return false
	}

	file, err := ondisk.OpenSegment(store.fs, f.path)
	if err != nil {
		return false
	}
	defer file.Close()
	zero, _ := ondisk.AllZero(file, 0, size)
	return zero
}

// dropSuperseded removes the segments that begin at or above the base offset of a later one. Either the log was truncated
// before them, or compaction merged them into the later segment. Truncated segments are set aside, and merged or empty ones are deleted.
func (r *shardRecovery) dropSuperseded() error {
	// limit and compacted describe the nearest later segment that stays.
	limit := int64(math.MaxInt64)
	compacted := false
	for i := len(r.segments) - 1; i >= 0; i-- {
		s := r.segments[i]
		if s.base < limit {
			limit = s.base
			compacted = s.compacted
			continue
		}

		drop := r.setAside
		if compacted {
			drop = r.removeCompacted
		} else if r.sizes[s.number] == ondisk.SegmentHeaderSize {
			drop = r.removeEmpty
		}
		if err := drop(s); err != nil {
			return err
		}
		r.segments = slices.Delete(r.segments, i, i+1)
	}
	return nil
}

// setAside takes a segment out of the log, and keeps its file under another name.
func (r *shardRecovery) setAside(s *segment) error {
	store := r.shard.store
	store.log.Warn("segment is set aside: the log was cut before it", "segment", s.path, "base_offset", s.base)
	if err := r.forgetSegment(s); err != nil {
		return err
	}

	if err := store.fs.Rename(s.path, s.path+setaside.CutSuffix); err != nil {
		return fmt.Errorf("set segment %s aside: %w", s.path, err)
	}
	r.aside = append(r.aside, s.path+setaside.CutSuffix)
	return nil
}

// removeEmpty deletes a segment whose file ends after its header. A move copies no more of a segment that was cut at its first append.
func (r *shardRecovery) removeEmpty(s *segment) error {
	if err := r.forgetSegment(s); err != nil {
		return err
	}

	store := r.shard.store
	store.log.Info("empty segment removed", "segment", s.path)
	if err := store.fs.Remove(s.path); err != nil {
		return fmt.Errorf("remove segment %s: %w", s.path, err)
	}
	return nil
}

// removeCompacted deletes a segment whose records compaction has merged into a later one.
func (r *shardRecovery) removeCompacted(s *segment) error {
	if err := r.forgetSegment(s); err != nil {
		return err
	}
	return r.removeLeftover(s.path)
}

// forgetSegment durably deletes a segment's entry in the index store. If its file went first, the next start would report it as missing.
func (r *shardRecovery) forgetSegment(s *segment) error {
	s.removed.Store(true)
	r.shard.store.handles.forget(s)
	if err := r.record(edit{gone: []*segment{s}}, true /* sync */); err != nil {
		return err
	}
	r.known.Segments = slices.DeleteFunc(slices.Clone(r.known.Segments), func(m ondisk.SegmentMeta) bool { return m.Number == s.number })
	return nil
}
