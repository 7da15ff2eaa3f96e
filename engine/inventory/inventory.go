// Package inventory compares the files in a shard's directory with what the index store has recorded. It tells recovery which files
// there are, whether the record can be believed, and what a file is that the record does not have. It changes no file.
//
// A crash, a power cut or a rollback of the index store may have come between any two steps of a change. The rules rest on these facts:
//
//   - A later generation gets its name only when it is complete and durable, and an earlier one loses it only after that is recorded.
//   - A compaction's output has the number of the last segment that it replaces. Compression may extend an earlier segment instead. Any
//     other rewrite replaces only its own number.
//   - A checkpoint records all segments before its own.
package inventory

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"millrace/diskio"
	"millrace/engine/indexstore"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// File is a segment's file with the fields parsed from its name.
type File struct {
	Number     uint64
	Generation uint32
	Path       string
	Missing    bool // the file does not exist; see AddMissing
}

// Rewritten reports whether the file has replaced another. It was then complete and durable before it got its name.
func (f File) Rewritten() bool { return f.Generation > 1 }

// Inventory is the listing of one shard's directory. It belongs to one goroutine, and the methods that read files block.
type Inventory struct {
	fs    diskio.FS
	dir   string
	id    model.ShardID
	known *indexstore.ShardRecord

	files      map[uint64][]File // by segment number
	others     []string
	nextNumber uint64
}

// Take lists a shard's directory. It completes the segments in known with what only their headers say. The inventory goes on using
// known, and so sees the caller's later changes.
func Take(fsys diskio.FS, dir string, id model.ShardID, known *indexstore.ShardRecord) (*Inventory, error) {
	names, err := fsys.List(dir)
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", dir, err)
	}

	v := &Inventory{fs: fsys, dir: dir, id: id, known: known, files: make(map[uint64][]File)}
	for i := range known.Segments {
		m := &known.Segments[i]
		v.nextNumber = max(v.nextNumber, m.Number+1)

		// The index store does not say what a rewrite has done. A start reads no header for what compaction is known to have passed.
		if !m.Compressed && m.Compacted() && m.End > known.Cleaned.UpTo {
			m.Uncompacted, err = v.uncompacted(m.Number, m.Generation)
			if err != nil {
				return nil, err
			}
		}
	}

	for _, name := range names {
		number, generation, ok := ondisk.ParseSegmentName(name)
		if ok {
			v.files[number] = append(v.files[number], File{Number: number, Generation: generation, Path: filepath.Join(dir, name)})
		} else {
			v.others = append(v.others, name)
			number, ok = NumberIn(name)
		}
		if ok {
			v.nextNumber = max(v.nextNumber, number+1)
		}
	}
	return v, nil
}

// NumberIn returns the segment number with which a file's name begins, whatever its suffixes are.
func NumberIn(name string) (number uint64, ok bool) {
	first, _, _ := strings.Cut(name, ".")
	number, _, ok = ondisk.ParseSegmentName(first + ondisk.SegmentSuffix)
	return number, ok
}

// NextNumber returns a segment number above all that are recorded or part of a name.
func (v *Inventory) NextNumber() uint64 { return v.nextNumber }

// Others returns the names of the files that are no segments.
func (v *Inventory) Others() []string { return v.others }

// NewestFirst returns the files of each segment. Both the numbers and the generations fall.
func (v *Inventory) NewestFirst() (segments [][]File) {
	for _, number := range slices.Backward(slices.Sorted(maps.Keys(v.files))) {
		files := v.files[number]
		slices.SortFunc(files, func(a, b File) int { return int(b.Generation) - int(a.Generation) })
		segments = append(segments, files)
	}
	return segments
}

// AddMissing adds the sealed segments that are recorded but have no file, so that a replica repairs them like other damage. It returns
// the paths of those that the checkpoint does not cover. The caller must create them as empty files, for the scan to pass.
func (v *Inventory) AddMissing() (create []string) {
	checkpoint := v.known.Checkpoint
	if checkpoint == nil {
		return nil
	}

	present := slices.Sorted(maps.Keys(v.files))
	for _, m := range v.known.Segments {
		covered := m.Sealed && m.Number < checkpoint.Segment
		// At the start of the log, retention may have deleted it before the index store was rolled back.
		inside := len(present) > 0 && present[0] < m.Number && m.Number < present[len(present)-1]
		if v.files[m.Number] != nil || (!covered && !inside) {
			continue
		}

		path := v.path(m.Number, m.Generation)
		v.files[m.Number] = []File{{Number: m.Number, Generation: m.Generation, Path: path, Missing: covered}}
		if !covered {
			create = append(create, path)
		}
	}
	return create
}

func (v *Inventory) path(number uint64, generation uint32) string {
	return filepath.Join(v.dir, ondisk.SegmentFileName(number, generation))
}

// uncompacted reports whether the header of a later generation proves that compaction has not changed it. It fails only for a
// shortage of resources.
func (v *Inventory) uncompacted(number uint64, generation uint32) (bool, error) {
	h, err := ondisk.ReadSegmentHeader(v.fs, v.path(number, generation))
	own := err == nil && h.Shard == v.id && h.Number == number && h.Generation == generation
	return own && !h.Compacted(), onlyShortage(err)
}

// onlyShortage returns err if it is a shortage of resources, which says nothing about a file, and otherwise nil.
func onlyShortage(err error) error {
	if diskio.Short(err) {
		return err
	}
	return nil
}
