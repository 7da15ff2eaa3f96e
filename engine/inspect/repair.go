package inspect

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"millrace/diskio"
	"millrace/engine/indexstore"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// Repair reports recorded segments whose files are missing, which quarantines their shards. With apply it writes a gap
// segment for each, so that readers skip the lost offsets. It deletes no records, and does nothing if the index store is
// unreadable. No broker may have the directory open.
func Repair(dir string, fsys diskio.FS, apply bool, report func(string)) error {
	lock, err := fsys.Lock(filepath.Join(dir, ondisk.LockName))
	if err != nil {
		return fmt.Errorf("lock data directory %s: %w", dir, err)
	}
	defer lock.Close()

	records, err := indexstore.ReadRecords(filepath.Join(dir, indexstore.DirName))
	if err != nil {
		return nil
	}

	ids := slices.SortedFunc(maps.Keys(records), ondisk.CompareShardIDs)
	for _, id := range ids {
		if err := repairShard(filepath.Join(dir, id.String()), fsys, id, records[id], apply, report); err != nil {
			return err
		}
	}
	return nil
}

// repairShard does the work of Repair for the shard in dir, whose record in the index store is k. Before it writes a gap, it deletes
// the data directory's evidence file, and replays and deletes its journal. If the newest segment is the missing one, it also writes an
// empty segment after it. The gap of a rewritten segment counts as compacted, unless its entry says otherwise. The recorded progress
// of compaction proves nothing, since a rebuild of the index store or a power cut loses it.
func repairShard(dir string, fsys diskio.FS, id model.ShardID, k *indexstore.ShardRecord, apply bool, report func(string)) error {
	names, err := fsys.List(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("list %s: %w", dir, err)
	}

	hasFile := make(map[uint64]bool)
	var lastFile uint64
	for _, name := range names {
		if number, _, ok := ondisk.ParseSegmentName(name); ok {
			hasFile[number] = true
			lastFile = max(lastFile, number)
		}
	}

	for i := range k.Segments {
		m := &k.Segments[i]
		if hasFile[m.Number] || k.Damaged {
			continue // a file of another generation is left for recovery to resolve
		}

		path := filepath.Join(dir, ondisk.SegmentFileName(m.Number, m.Generation))
		end := successorBase(dir, fsys, names, k, m)
		newest := i == len(k.Segments)-1 && m.Number > lastFile && m.End > m.Base
		if newest {
			end = m.End
		}

		if apply {
			if err := revokeEvidence(fsys, filepath.Dir(dir)); err != nil {
				return err
			}
			if err := replayJournal(fsys, filepath.Dir(dir)); err != nil {
				return err
			}
		}

		if newest && apply {
			// The log continues after the lost offsets. Reusing them would hide new records from groups that had committed them.
			next := ondisk.SegmentMeta{Number: m.Number + 1, Generation: 1, Base: end, Epoch: m.Epoch, Created: m.Created}
			nextPath := filepath.Join(dir, ondisk.SegmentFileName(next.Number, 1))
			if err := writeSegment(fsys, nextPath, ondisk.GapSegment(id, &next, end)); err != nil {
				return fmt.Errorf("make the segment after %s: %w", path, err)
			}
		}

		verb := "would be"
		if apply {
			verb = "was"
			if err := writeSegment(fsys, path, ondisk.GapSegment(id, m, end)); err != nil {
				return fmt.Errorf("make segment %s: %w", path, err)
			}
		}

		end = max(end, m.End)
		held := fmt.Sprintf("the offsets from %d to %d", m.Base, end-1)
		if end == m.Base {
			held = "no known records"
		}
		report(fmt.Sprintf("%s is missing, with %s: an empty one %s made in its place, and consumers go on at offset %d",
			path, held, verb, end))
	}
	return nil
}

// successorBase returns where the segment after m begins, or m's own base offset if none follows. Segments made since the
// last checkpoint are known only by their files.
func successorBase(dir string, fsys diskio.FS, names []string, k *indexstore.ShardRecord, m *ondisk.SegmentMeta) int64 {
	var bases []int64
	for i := range k.Segments {
		if later := &k.Segments[i]; later.Number > m.Number {
			bases = append(bases, later.Base)
		}
	}
	if len(bases) > 0 {
		return max(slices.Min(bases), m.Base)
	}

	for _, name := range names {
		if number, _, ok := ondisk.ParseSegmentName(name); ok && number > m.Number {
			if h, err := ondisk.ReadSegmentHeader(fsys, filepath.Join(dir, name)); err == nil {
				bases = append(bases, h.BaseOffset)
			} else if !errors.Is(err, ondisk.ErrCorrupt) {
				return m.Base // unknown for now: the next start completes the gap segment
			}
		}
	}
	if len(bases) == 0 {
		return m.Base
	}
	return max(slices.Min(bases), m.Base)
}

// writeSegment makes a segment's file, and its directory if need be, atomically and durably.
func writeSegment(fsys diskio.FS, path string, content []byte) error {
	if err := diskio.MakeDir(fsys, filepath.Dir(path)); err != nil {
		return err
	}
	return ondisk.ReplaceFile(fsys, path, content, true /* durable */)
}

// revokeEvidence keeps the replicas of a repaired data directory from being elected as complete.
func revokeEvidence(fsys diskio.FS, dir string) error {
	if err := fsys.Remove(filepath.Join(dir, ondisk.EvidenceName)); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}
