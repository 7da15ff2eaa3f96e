package journal

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"sort"
	"strings"

	"millrace/diskio"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// Contents is an index of a data directory's journal. It keeps the files open until Close.
type Contents struct {
	// Faults lists the invalid entries and the missing files. While a broker runs, a write or a removal can look like one.
	Faults []Fault

	fs      diskio.FS
	dataDir string
	files   []diskio.File
	markers []string
	extents map[Segment][]extent // ordered by position
}

// Fault is a part of the journal that cannot be replayed.
type Fault struct {
	Path     string
	Position int64 // of an invalid entry, which bit rot or a power cut can leave but a kill cannot
	Missing  bool  // the whole file is gone
}

// Read indexes the journal of a data directory. It changes nothing, so a broker may be running.
func Read(fsys diskio.FS, dataDir string) (*Contents, error) {
	c := &Contents{fs: fsys, dataDir: dataDir, extents: map[Segment][]extent{}}
	names, err := fsys.List(c.dir())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list the journal: %w", err)
	}

	for _, name := range names {
		if err := c.readFile(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			c.Close()
			return nil, fmt.Errorf("read journal file %s: %w", filepath.Join(c.dir(), name), err)
		}
	}
	if err := c.findMissing(names); err != nil {
		c.Close()
		return nil, err
	}

	for _, extents := range c.extents {
		slices.SortFunc(extents, func(a, b extent) int { return cmp.Compare(a.position, b.position) })
	}
	return c, nil
}

// findMissing compares the markers with the names of the journal's files. A marker is an empty file in the data directory which says
// that a journal file must exist, so one without its file becomes a Fault. All markers are listed for Replay to remove.
func (c *Contents) findMissing(files []string) error {
	names, err := c.fs.List(c.dataDir)
	if err != nil {
		return fmt.Errorf("list the journal's markers: %w", err)
	}

	for _, name := range names {
		file, isMarker := strings.CutSuffix(name, markerSuffix)
		_, _, validName := parseName(file)
		if !isMarker || !validName {
			continue
		}

		c.markers = append(c.markers, filepath.Join(c.dataDir, name))
		if !slices.Contains(files, file) {
			c.Faults = append(c.Faults, Fault{Path: filepath.Join(c.dir(), file), Missing: true})
		}
	}
	return nil
}

func (c *Contents) dir() string { return filepath.Join(c.dataDir, DirName) }

// readFile indexes the entries of one file. It ignores a name that is not that of a journal file. Invalid entries become Faults, and
// the file stays open until Close.
func (c *Contents) readFile(name string) error {
	id, fileVersion, ok := parseName(name)
	if !ok || name == barrierName {
		return nil
	}
	if fileVersion != version {
		return fmt.Errorf("%w %s, this program knows %s", model.ErrVersion, fileVersion, version)
	}

	f, err := c.fs.OpenReadOnly(filepath.Join(c.dir(), name))
	if err != nil {
		return err
	}
	c.files = append(c.files, f)
	b, err := ondisk.ReadFile(c.fs, f.Name(), FileBytesMax)
	if err != nil {
		return err
	}

	invalid := parse(b, id, func(s Segment, e extent) {
		e.file = int32(len(c.files) - 1)
		c.extents[s] = append(c.extents[s], e)
	})
	for _, position := range invalid {
		c.Faults = append(c.Faults, Fault{Path: f.Name(), Position: position})
	}
	return nil
}

// Segments returns the number of segments that have entries.
func (c *Contents) Segments() int { return len(c.extents) }

// Close closes the files.
func (c *Contents) Close() {
	for _, f := range c.files {
		f.Close()
	}
}

// SegmentReader reads a segment, as ondisk.SegmentFile does.
type SegmentReader interface {
	io.ReaderAt
	Size() (ondisk.SegmentSize, error)
}

// Overlay returns a segment as it would be after a replay.
func (c *Contents) Overlay(s Segment, f SegmentReader) SegmentReader {
	if c == nil || len(c.extents[s]) == 0 {
		return f
	}
	return &overlay{file: f, journal: c.files, extents: c.extents[s]}
}

// overlay is a segment's file with its journal entries laid over it. Entries that follow a gap after the file's end are not visible.
type overlay struct {
	file    SegmentReader
	journal []diskio.File
	extents []extent
}

// Size implements SegmentReader. The entries add only to the log bytes.
func (o *overlay) Size() (ondisk.SegmentSize, error) {
	size, err := o.file.Size()
	for _, e := range o.extents {
		if e.position <= size.LogBytes {
			size.LogBytes = max(size.LogBytes, e.end())
		}
	}
	return size, err
}

// ReadAt reads from the segment's file and lays the journal's entries over the result, which may extend it beyond the file's end.
func (o *overlay) ReadAt(b []byte, position int64) (int, error) {
	n, err := o.file.ReadAt(b, position)
	if err != nil && !errors.Is(err, io.EOF) {
		return n, err
	}

	first := sort.Search(len(o.extents), func(i int) bool { return o.extents[i].end() > position })
	for _, e := range o.extents[first:] {
		from, to := max(e.position-position, 0), min(e.end()-position, int64(len(b))) // the part of b that e covers
		if from > int64(n) || from >= to {
			break
		}
		skipped := position + from - e.position
		if _, err := o.journal[e.file].ReadAt(b[from:to], int64(e.at)+skipped); err != nil {
			return 0, err
		}
		n = max(n, int(to))
	}

	if n < len(b) {
		return n, io.EOF
	}
	return n, nil
}
