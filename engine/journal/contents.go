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

	"millrace/diskio"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// Contents is an index of a data directory's journal. It keeps the files open until Close.
type Contents struct {
	// Damaged lists the files with invalid entries, which a power cut can leave but a kill cannot.
	Damaged []string

	fs      diskio.FS
	dataDir string
	files   []diskio.File
	extents map[Segment][]extent // ordered by position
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
	for _, extents := range c.extents {
		slices.SortFunc(extents, func(a, b extent) int { return cmp.Compare(a.position, b.position) })
	}
	return c, nil
}

func (c *Contents) dir() string { return filepath.Join(c.dataDir, DirName) }

func (c *Contents) readFile(name string) error {
	id, fileVersion, ok := parseName(name)
	if !ok {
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
	damaged := parse(b, id, func(s Segment, e extent) {
		e.file = int32(len(c.files) - 1)
		c.extents[s] = append(c.extents[s], e)
	})
	if damaged {
		c.Damaged = append(c.Damaged, f.Name())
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

// Overlay returns a segment's file, whose Size and ReadAt answer as they would after a replay.
func (c *Contents) Overlay(s Segment, f diskio.File) diskio.File {
	if c == nil || len(c.extents[s]) == 0 {
		return f
	}
	return &overlay{File: f, journal: c.files, extents: c.extents[s]}
}

type overlay struct {
	diskio.File
	journal []diskio.File
	extents []extent
}

// Size implements diskio.File.
func (o *overlay) Size() (int64, error) {
	size, err := o.File.Size()
	for _, e := range o.extents {
		if e.position <= size {
			size = max(size, e.end())
		}
	}
	return size, err
}

// ReadAt implements diskio.File.
func (o *overlay) ReadAt(b []byte, position int64) (int, error) {
	n, err := o.File.ReadAt(b, position)
	if err != nil && !errors.Is(err, io.EOF) {
		return n, err
	}
	first := sort.Search(len(o.extents), func(i int) bool { return o.extents[i].end() > position })
	for _, e := range o.extents[first:] {
		from, to := max(e.position-position, 0), min(e.end()-position, int64(len(b)))
		if from > int64(n) || from >= to {
			break
		}
		if _, err := o.journal[e.file].ReadAt(b[from:to], int64(e.at)+position+from-e.position); err != nil {
			return 0, err
		}
		n = max(n, int(to))
	}
	if n < len(b) {
		return n, io.EOF
	}
	return n, nil
}
