package engine

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"millrace/diskio"
	"millrace/engine/ondisk"
)

// A backup of a segment has the name of its generation. If the segment was rewritten since, the restored file looks like a leftover
// of that rewrite, and only its content shows that it is the better one.

// preferBackup returns s, or an earlier generation among files that has all the records while s lacks some. That one is then recorded
// in place of s. No file replaces a segment that compaction may have passed, since it would bring deleted keys back.
func (r *shardRecovery) preferBackup(s *segment, files []segmentFile) (*segment, error) {
	if !s.recorded.Load() || files[len(files)-1].generation >= s.generation {
		return s, nil
	}
	// Compaction leaves a gap as it is, so only the later segments, which are chosen first, show that their tombstones may be gone.
	if s.compacted || slices.ContainsFunc(r.segments, func(later *segment) bool { return later.compacted }) {
		return s, nil
	}
	if _, whole, err := r.verifyWhole(s, s.path); whole || err != nil {
		return s, err
	}

	for _, f := range files {
		if f.generation >= s.generation {
			continue
		}
		m, whole, err := r.verifyWhole(s, f.path)
		if err != nil {
			return nil, err
		}
		if whole && m.Generation == f.generation {
			return r.recordBackup(s, f.path, &m)
		}
	}
	return s, nil
}

// verifyWhole reports whether the file at path is an uncompacted generation of s in which all its records are intact, and then
// describes it. It fails only for a shortage of resources or a stop.
func (r *shardRecovery) verifyWhole(s *segment, path string) (m ondisk.SegmentMeta, whole bool, err error) {
	sh := r.shard
	file, err := ondisk.OpenSegment(sh.store.fs, path)
	if err != nil {
		return m, false, onlyShortage(err)
	}
	defer file.Close()

	h, err := file.Header()
	if err != nil || h.Shard != sh.id || h.Number != s.number || h.BaseOffset > s.base || h.Compacted() {
		return m, false, onlyShortage(err)
	}
	size, err := file.Size()
	if err != nil {
		return m, false, onlyShortage(err)
	}

	m = s.meta()
	m.Generation = h.Generation
	m.Uncompacted = h.Uncompacted
	m.Compressed = h.Compressed
	m.CompressedBytes = size.DiskBytes
	m.Unpacking = ondisk.Unpacking{}
	m.Base = h.BaseOffset
	m.Sealed = true
	whole, err = r.measure(file, size.LogBytes, &m)
	return m, whole, err
}

// measure sets the size and the largest timestamp in m from a file's appends. It reports whether those are intact and have all offsets
// of m, none of which was given up.
func (r *shardRecovery) measure(file io.ReaderAt, size int64, m *ondisk.SegmentMeta) (whole bool, err error) {
	m.Bytes = ondisk.SegmentHeaderSize
	m.MaxTimestamp, m.MaxTimestampBase = ondisk.NoTimestamp, -1

	scan := ondisk.Scanner{File: file, Identity: r.shard.identity, Position: m.Bytes, Size: size, Next: m.Base, End: m.End}
	for scan.Next < m.End {
		if err := r.ctx.Err(); err != nil {
			return false, err
		}
		e, _, err := scan.Step()
		if err != nil || e.Err != nil || e.Base != e.After || e.Header.Lost() {
			return false, err
		}

		r.shard.store.progress.scanned(e.To - e.From)
		m.Bytes = e.To
		if e.Header.MaxTimestamp > m.MaxTimestamp {
			m.MaxTimestamp, m.MaxTimestampBase = e.Header.MaxTimestamp, e.Base
		}
	}
	return true, nil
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

// onlyShortage returns err if it is a shortage of resources, which says nothing about a file, and otherwise nil.
func onlyShortage(err error) error {
	if diskio.Short(err) {
		return err
	}
	return nil
}
