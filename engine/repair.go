package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"millrace/diskio"
	"millrace/engine/model"
)

// Repair tells report what keeps shards of a data directory out of service, segments that are on record and have no
// file, and with apply puts a gap segment into the place of each: readers skip the lost offsets, and
// the shards take appends again. Nothing is removed. No store may be open on the directory. Where the index store
// cannot be read nothing is on record, and nothing is done.
func Repair(dir string, fsys diskio.FS, apply bool, report func(string)) error {
	lock, err := fsys.Lock(filepath.Join(dir, lockName))
	if err != nil {
		return fmt.Errorf("lock data directory %s: %w", dir, err)
	}
	defer lock.Close()
	records, err := readRecords(filepath.Join(dir, indexDirName))
	if err != nil {
		return nil
	}
	ids := slices.SortedFunc(maps.Keys(records), func(a, b model.ShardID) int {
		return slices.Compare(appendShardKey(nil, keySegment, a), appendShardKey(nil, keySegment, b))
	})
	for _, id := range ids {
		if err := repairShard(filepath.Join(dir, id.String()), fsys, id, records[id], apply, report); err != nil {
			return err
		}
	}
	return nil
}

func repairShard(dir string, fsys diskio.FS, id model.ShardID, k *known, apply bool, report func(string)) error {
	names, err := fsys.List(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("list %s: %w", dir, err)
	}
	there := make(map[uint64]bool)
	for _, name := range names {
		if number, _, ok := parseSegmentName(name); ok {
			there[number] = true
		}
	}
	for i := range k.segments {
		m := &k.segments[i]
		if there[m.number] || k.damaged {
			continue // where only its generation is another the start looks at what compaction did
		}
		path := filepath.Join(dir, segmentFileName(m.number, m.generation))
		end := successorBase(dir, fsys, names, k, m)
		verb := "would be"
		if apply {
			verb = "was"
			if err := writeSegment(fsys, path, gapSegment(id, m, end)); err != nil {
				return fmt.Errorf("make segment %s: %w", path, err)
			}
		}
		outcome := fmt.Sprintf("consumers go on at offset %d", end)
		if end == m.base {
			end, outcome = m.end, "the log ends before them"
		}
		report(fmt.Sprintf("%s is missing, with the offsets from %d to %d: an empty one %s made in its place, and %s",
			path, m.base, end-1, verb, outcome))
	}
	return nil
}

// successorBase returns where the segment after m begins, or m's own base offset if none follows. Segments made since the
// last checkpoint are known only by their files.
func successorBase(dir string, fsys diskio.FS, names []string, k *known, m *segmentMeta) int64 {
	var bases []int64
	for i := range k.segments {
		if later := &k.segments[i]; later.number > m.number {
			bases = append(bases, later.base)
		}
	}
	if len(bases) > 0 {
		names = nil
	}
	for _, name := range names {
		if number, _, ok := parseSegmentName(name); ok && number > m.number {
			if h, err := readSegmentHeader(fsys, filepath.Join(dir, name)); err == nil {
				bases = append(bases, h.BaseOffset)
			} else if !errors.Is(err, ErrCorrupt) {
				return m.base // unknown for now: the next start completes the gap segment
			}
		}
	}
	if len(bases) == 0 {
		return m.base
	}
	return max(slices.Min(bases), m.base)
}

// writeSegment makes a segment's file, and its directory if need be, atomically and durably.
func writeSegment(fsys diskio.FS, path string, content []byte) error {
	if err := diskio.MakeDir(fsys, filepath.Dir(path)); err != nil {
		return err
	}
	return replaceFile(fsys, path, content, true)
}
