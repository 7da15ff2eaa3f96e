package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"millrace/engine/inventory"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/setaside"
)

// collectSegments fills r.segments from the shard's directory, oldest first, and deletes leftover files on the way. It returns
// inventory.ErrOutdated if the index store is out of date. A replica leaves a sealed segment without a file to a repair. A broker without
// replicas quarantines the shard instead, until the operator restores the file or gives it up.
func (r *shardRecovery) collectSegments() error {
	sh := r.shard
	store := sh.store
	files, err := inventory.Take(store.fs, sh.dir, sh.id, r.known)
	if err != nil {
		return err
	}
	r.files = files
	sh.nextNumber = max(sh.nextNumber, files.NextNumber())

	r.metas = make(map[uint64]*ondisk.SegmentMeta)
	r.sizes = make(map[uint64]int64)
	for i := range r.known.Segments {
		r.metas[r.known.Segments[i].Number] = &r.known.Segments[i]
	}
	for _, name := range files.Others() {
		r.handleOtherFile(name)
	}

	if err := files.CheckCurrent(); err != nil {
		return err
	}
	if store.evidence.Member() {
		for _, path := range files.AddMissing() {
			if err := ondisk.ReplaceFile(store.fs, path, nil, true /* durable */); err != nil {
				return fmt.Errorf("replace missing segment %s: %w", path, err)
			}
		}
	}

	for _, generations := range files.NewestFirst() { // A later segment may show that an earlier one is dead.
		if err := r.choose(generations); err != nil {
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

// choose adopts the current one of a segment's files: the generation in the index store or, if none is recorded, the highest.
// Both choices are safe, because a file gets its final name only when it is complete and durable, and loses it only after the
// next generation is recorded. The other files are leftovers and are removed, unless one is a backup (recover_backup.go).
func (r *shardRecovery) choose(files []inventory.File) error {
	number := files[0].Number
	recorded := r.metas[number]

	var chosen *segment
	var current string
	for _, f := range files {
		if recorded != nil && f.Generation != recorded.Generation {
			continue
		}
		s, err := r.adopt(f)
		if s != nil && recorded != nil {
			s, err = r.preferBackup(s, files)
			current = f.Path // It is either chosen, or replaced and gone.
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
		if chosen == nil || f.Path == chosen.path || f.Path == current {
			continue
		}
		lacksRecords := chosen.markedAsGap() || r.sizes[number] < chosen.published.Load() // The draft of a gap is only shorter.
		if lacksRecords && f.Generation < chosen.generation {
			r.keepUnused(f.Path) // It may be a backup that has some of the lost records.
		} else if err := r.removeLeftover(f.Path); err != nil {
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

// handleOtherFile handles a file that is not a segment. The engine's own leftovers are removed, and unknown files are kept. Segments
// that an earlier run has set aside are listed in r.aside.
func (r *shardRecovery) handleOtherFile(name string) {
	sh := r.shard
	path := filepath.Join(sh.dir, name)
	if _, ofSegment := inventory.NumberIn(name); ofSegment {
		_, suffix, _ := strings.Cut(name, ".")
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
func (r *shardRecovery) adopt(f inventory.File) (*segment, error) {
	sh := r.shard
	store := sh.store
	number, path := f.Number, f.Path
	if m := r.metas[number]; m != nil {
		bytes, err := r.files.LogBytes(f, m)
		if err != nil {
			return nil, fmt.Errorf("size of segment %s: %w", path, err)
		}
		r.sizes[number] = bytes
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
	if err == nil && (header.Shard != sh.id || header.Number != number || header.Generation != f.Generation) {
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

	if c := r.known.Checkpoint; c != nil && number < c.Segment {
		return nil, r.dismiss(f, &header)
	}

	s := newSegment(sh, &header, path)
	if s.compressed {
		s.compressedBytes = size.DiskBytes
	}
	return s, nil
}

// dismiss removes or sets aside a file that the checkpoint should have recorded. It returns inventory.ErrOutdated if nothing shows that
// the file has left the log.
func (r *shardRecovery) dismiss(f inventory.File, header *ondisk.SegmentHeader) error {
	store := r.shard.store
	supersedes := func(s *segment) bool { return s.number > f.Number && s.base <= header.BaseOffset && !s.compacted }
	unrecorded := inventory.Unrecorded{
		File:       f,
		Base:       header.BaseOffset,
		LogBytes:   r.sizes[f.Number],
		Superseded: slices.ContainsFunc(r.segments, supersedes),
	}

	switch unrecorded.Origin(r.known) {
	case inventory.Forgotten:
		return fmt.Errorf("%w: it lacks segment %s", inventory.ErrOutdated, f.Path)
	case inventory.Replaced:
		return r.removeLeftover(f.Path)
	case inventory.Empty:
		return store.fs.Remove(f.Path)
	case inventory.Deleted:
		store.log.Warn("removing a deleted segment that has reappeared", "segment", f.Path, "base_offset", header.BaseOffset)
		return store.fs.Remove(f.Path)
	default:
		// If a truncated file stayed, a start without the index store would take it for part of the log, once the segment that superseded
		// it is merged into an earlier one.
		return r.setAside(newSegment(r.shard, header, f.Path))
	}
}

// omitHeadless reports an unrecorded file whose header is of no use. If that is garbled, rather than foreign or newer, the file is set
// aside, so that only one start reports it. The rename happens later: r.torn lists the files for the end of this shard's recovery, and
// r.headless the recent ones, which are a sign of loss.
func (r *shardRecovery) omitHeadless(f inventory.File, garbled bool, cause error) {
	store := r.shard.store
	checkpoint := r.known.Checkpoint
	recent := checkpoint == nil || f.Number > checkpoint.Segment
	if recent {
		r.headless = append(r.headless, f.Path)
	}
	if !garbled || f.Rewritten() {
		store.log.Error("segment file is not used: its header is damaged or foreign", "segment", f.Path, "err", cause)
		return
	}

	// A checkpoint would have recorded a durable segment. Without one, only the newest file is likely to be torn.
	level := slog.LevelError
	if checkpoint != nil || len(r.segments) == 0 {
		level = slog.LevelWarn
	}
	store.log.Log(r.ctx, level, "segment file is not used: its header is damaged, as when a power failure tears a new segment",
		"segment", f.Path, "kept_as", f.Path+setaside.CutSuffix, "err", cause)

	// A replica must first save the evidence of its loss; see clearTraces.
	replica := store.evidence.Member()
	if !recent || !replica {
		r.torn = append(r.torn, f.Path)
	}
}

// neverWritten reports whether a power cut has left a new segment's size, but none of its bytes.
func (r *shardRecovery) neverWritten(f inventory.File, size int64) bool {
	store := r.shard.store
	checkpoint := r.known.Checkpoint
	powerCut := !store.clean && !store.evidence.Killed()
	wasDurable := f.Rewritten() || (checkpoint != nil && f.Number <= checkpoint.Segment)
	if !powerCut || wasDurable {
		return false
	}

	file, err := ondisk.OpenSegment(store.fs, f.Path)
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
