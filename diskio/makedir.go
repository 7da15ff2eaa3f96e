package diskio

import (
	"errors"
	"io/fs"
	"path/filepath"
	"syscall"

	"millrace/internal/sys"
)

// Maker is the part of FS that MakeDir needs.
type Maker interface {
	// Size returns fs.ErrNotExist if the path does not exist.
	Size(path string) (int64, error)
	MkdirAll(path string) error
	SyncDir(path string) error
}

// MakeDir creates a directory and its missing parents, and makes their entries durable. Otherwise a power cut could lose the
// directory, and with it data that was acknowledged later. It blocks.
func MakeDir(fsys Maker, dir string) error {
	dir = filepath.Clean(dir)
	parent := filepath.Dir(dir)
	if _, err := fsys.Size(dir); !errors.Is(err, fs.ErrNotExist) || parent == dir {
		// An existing directory may not be durable yet: an operator may have just made it, or a process that was killed before
		// its fsync. Only EIO counts, since this user may not be allowed to open the parent. MkdirAll then reports a path that is
		// no directory.
		if err := fsys.SyncDir(parent); errors.Is(err, syscall.EIO) { //rule: a directory that exists is made durable
			return err
		}
		return fsys.MkdirAll(dir)
	}

	if err := MakeDir(fsys, parent); err != nil {
		return err
	}
	if err := fsys.MkdirAll(dir); err != nil {
		return err
	}
	return fsys.SyncDir(parent)
}

// MakeHostDir is MakeDir on the operating system's file system, for use before an FS is open.
func MakeHostDir(dir string) error {
	if disk, _ := sys.SimulatedDisk(); sys.Simulated {
		return MakeDir(disk.(FS), dir)
	}
	return MakeDir(tree{}, dir)
}
