package meta

import (
	"bytes"
	"errors"
	"io"
	"os"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"millrace/diskio/lsm"
)

// sectorBytes is the unit in which a file becomes unreadable.
const sectorBytes = 4096

// readFile returns a file's content. With the error of an unreadable sector, it returns what precedes that.
func readFile(fsys vfs.FS, path string) ([]byte, error) {
	f, err := fsys.Open(path)
	if err != nil {
		return nil, lsm.MarkUnreadable(err)
	}
	defer f.Close()

	var b bytes.Buffer
	if info, err := f.Stat(); err == nil {
		b.Grow(int(info.Size()) + bytes.MinRead) // Growing by steps would take a large state twice over.
	}
	_, err = b.ReadFrom(f)

	if errors.Is(err, syscall.EIO) {
		// A large read may fail as a whole, so the rest is read sector by sector.
		sector := make([]byte, sectorBytes)
		err = nil
		for err == nil {
			var n int
			n, err = f.ReadAt(sector[:sectorBytes-b.Len()%sectorBytes], int64(b.Len()))
			b.Write(sector[:n])
		}
	}

	if errors.Is(err, io.EOF) {
		err = nil
	}
	return b.Bytes(), lsm.MarkUnreadable(err)
}

// dirtyBytesMax bounds what one fsync of a large state writes, because the log's fsyncs queue behind it.
const dirtyBytesMax = 4 << 20

// steadyFile fsyncs a file as it grows.
type steadyFile struct {
	vfs.File
	dirty int
}

// WriteAt implements io.WriterAt.
func (f *steadyFile) WriteAt(b []byte, at int64) (int, error) {
	n, err := f.File.WriteAt(b, at)
	f.dirty += n
	if err == nil && f.dirty >= dirtyBytesMax {
		f.dirty = 0
		err = f.SyncData()
	}
	return n, err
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
