package meta

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"millrace/perf"
)

// stateCopy is a copy of the machines' state in a plain file next to the directory, for use if the directory is damaged. It is
// written after each snapshot, on a clean stop, and at startup if the log is ahead of it.
//
//	crc u32 of what follows, version u8, index u64, term u64, length of the identity u8, identity, state
type stateCopy struct {
	id          identity
	index, term uint64
	state       []byte
}

const (
	copySuffix      = ".copy"
	copyVersion     = 1
	copyHeaderBytes = 4 + 1 + 8 + 8 + 1
)

func (c *stateCopy) append(dst []byte) []byte {
	at := len(dst)
	dst = append(dst, 0, 0, 0, 0, copyVersion)
	dst = binary.BigEndian.AppendUint64(dst, c.index)
	dst = binary.BigEndian.AppendUint64(dst, c.term)
	id := c.id.append(nil)
	dst = append(append(dst, byte(len(id))), id...)
	dst = append(dst, c.state...)
	binary.BigEndian.PutUint32(dst[at:], perf.UpdateCRC32C(0, dst[at+4:]))
	return dst
}

func (c *stateCopy) equal(other *stateCopy) bool {
	return other != nil && c.id == other.id && c.index == other.index && c.term == other.term && bytes.Equal(c.state, other.state)
}

func parseCopy(b []byte) (c *stateCopy, err error) {
	if len(b) < copyHeaderBytes || binary.BigEndian.Uint32(b) != perf.UpdateCRC32C(0, b[4:]) {
		return nil, errors.New("it is damaged")
	}
	end := copyHeaderBytes + int(b[copyHeaderBytes-1])
	if b[4] != copyVersion || end > len(b) {
		return nil, fmt.Errorf("version %d is unknown", b[4])
	}
	c = &stateCopy{index: binary.BigEndian.Uint64(b[5:]), term: binary.BigEndian.Uint64(b[13:]), state: b[end:]}
	c.id, err = parseIdentity(b[copyHeaderBytes:end])
	if err != nil {
		return nil, err
	}
	return c, nil
}

// readCopy returns the directory's state copy, or nil if it is missing or unreadable. An unreadable copy is only logged,
// because the copy is just a fallback.
func readCopy(o *Options) *stateCopy {
	c, err := loadCopy(o)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		o.Logger.Warn("copy of the cluster state cannot be read", "err", err)
	}
	return c
}

func loadCopy(o *Options) (c *stateCopy, err error) {
	path := o.Dir + copySuffix
	b, err := readFile(o.FS, path)
	if err == nil {
		c, err = parseCopy(b)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return c, nil
}

// check returns an error if the directory cannot be rebuilt from this copy. Otherwise it returns the highest index that the
// directory had recorded as durable.
func (c *stateCopy) check(o *Options) (promised uint64, err error) {
	path := o.FS.PathJoin(o.Dir, durableName)
	b, err := readFile(o.FS, path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	promised, ok := parseDurable(b, c.id.clusterID)
	if !ok {
		return 0, fmt.Errorf("%s is of another cluster, %s, or %s is damaged too: if the copy is the right one, rename the "+
			"latter file and repair again",
			o.Dir+copySuffix, c.id.clusterID, path)
	}
	if err := restoreSnapshot(c.state, o.Machines); err != nil {
		return 0, fmt.Errorf("%s: %w", o.Dir+copySuffix, err)
	}
	return promised, nil
}

func readFile(fsys vfs.FS, path string) ([]byte, error) {
	f, err := fsys.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

// write atomically and durably replaces the copy.
func (c *stateCopy) write(o *Options) error {
	path := o.Dir + copySuffix
	f, err := createPrivate(o.FS, path+".new")
	if err != nil {
		return err
	}
	_, err = f.Write(c.append(nil))
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := o.FS.Rename(path+".new", path); err != nil {
		return err
	}
	return syncDir(o.FS, o.FS.PathDir(path))
}

// createPrivate creates a file that other users cannot read: the state has password verifiers and secret configs, and the data
// directory may be open to all. vfs.FS takes no mode.
func createPrivate(fsys vfs.FS, path string) (vfs.File, error) {
	if fsys != vfs.Default {
		return fsys.Create(path, vfs.WriteCategoryUnspecified)
	}
	_ = os.Remove(path) // If this fails, O_EXCL reports the leftover file.
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o640)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return fsys.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
}

func syncDir(fsys vfs.FS, dir string) error {
	d, err := fsys.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// foreign reports whether a copy, which may be nil, belongs to another cluster.
func (l *loop) foreign(c *stateCopy) bool { return c != nil && c.id.clusterID != l.node.id.clusterID }

// saveCopy writes the applied state to the copy. A failure is logged and does not fail the node.
func (l *loop) saveCopy() {
	o := &l.node.options
	if l.applied == 0 {
		return // a new member has nothing yet
	}
	defer l.watchDisk()()
	state, err := l.state()
	saved := readCopy(o)
	if err == nil && (saved == nil || l.foreign(saved)) {
		_, err = o.FS.Stat(o.Dir) // The directory may have been moved away.
	}
	if err == nil && l.serving && l.foreign(saved) {
		err = errors.New("the existing copy belongs to another cluster")
	}
	if err == nil {
		c := stateCopy{id: l.node.id, index: l.applied, term: l.appliedTerm, state: state}
		if !c.equal(saved) { // Saves an idle node two fsyncs when it stops.
			err = c.write(o)
		}
	}
	if err != nil {
		o.Logger.Warn("copy of the cluster state cannot be written", "path", o.Dir+copySuffix, "err", err)
	}
}
