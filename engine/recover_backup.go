package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"millrace/engine/inventory"
	"millrace/engine/ondisk"
)

// A backup of a segment has the name of its generation. If the segment was rewritten since, the restored file looks like a leftover
// of that rewrite, and only its content shows that it is the better one.

// preferBackup returns s, or an earlier generation among files that has all the records while s lacks some. That one is then recorded
// in place of s. No file replaces a segment that compaction may have passed, since it would bring deleted keys back.
func (r *shardRecovery) preferBackup(s *segment, files []inventory.File) (*segment, error) {
	if !s.recorded.Load() || files[len(files)-1].Generation >= s.generation {
		return s, nil
	}
	// Compaction leaves a gap as it is, so only the later segments, which are chosen first, show that their tombstones may be gone.
	if s.compacted || slices.ContainsFunc(r.segments, func(later *segment) bool { return later.compacted }) {
		return s, nil
	}

	scanned := r.shard.store.progress.scanned
	if whole, err := r.files.Whole(r.ctx, s.path, s.meta(), scanned); whole != nil || err != nil {
		return s, err
	}

	for _, f := range files {
		if f.Generation >= s.generation {
			continue
		}
		whole, err := r.files.Whole(r.ctx, f.Path, s.meta(), scanned)
		if err != nil {
			return nil, err
		}
		if whole != nil && whole.Generation == f.Generation {
			return r.recordBackup(s, f.Path, whole)
		}
	}
	return s, nil
}

// recordBackup durably replaces the entry of old in the index store by m, and removes its file. It returns the segment that m describes.
func (r *shardRecovery) recordBackup(old *segment, path string, m *ondisk.SegmentMeta) (*segment, error) {
	sh := r.shard
	size, err := ondisk.StatSegment(sh.store.fs, path)
	if err != nil {
		return nil, fmt.Errorf("size of segment %s: %w", path, err)
	}
	s := newSegment(sh, new(m.Header(sh.id)), path)
	s.restore(m)
	s.sealed.Store(true)
	if err := r.record(edit{gone: []*segment{old}, added: s}, true /* sync */); err != nil {
		return nil, err
	}

	// A rebuild of the index store would choose the highest generation.
	if err := sh.store.fs.Remove(old.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("remove segment %s: %w", old.path, err)
	}
	if err := sh.store.syncDir(sh.dir); err != nil {
		return nil, fmt.Errorf("sync directory %s: %w", sh.dir, err)
	}

	*r.metas[s.number] = *m
	r.sizes[s.number] = size.LogBytes
	r.replaced = append(r.replaced, s)
	sh.replayMark.Doubt() // The backup may end transactions in another way than a gap did.
	sh.store.log.Info("segment is replaced by an earlier file that has all its records", "segment", old.path, "by", path)
	return s, nil
}
