package diskio

import (
	"errors"
	"io/fs"
	"path/filepath"

	"millrace/internal/sys"
)

// Maker is the part of FS that MakeDir needs.
type Maker interface {
	// Size returns fs.ErrNotExist if the path does not exist.
	Size(path string) (int64, error)
	MkdirAll(path string) error
	SyncDir(path string) error
}

// MakeDir creates a directory and its missing parents, and fsyncs the parent of each one that it created. Otherwise a power cut
// could lose the directory entry, and with it data that was acknowledged later. It blocks.
func MakeDir(fsys Maker, dir string) error {
	var parents []string // parents of the missing directories
	for at := filepath.Clean(dir); filepath.Dir(at) != at; at = filepath.Dir(at) {
		if _, err := fsys.Size(at); !errors.Is(err, fs.ErrNotExist) {
			break
		}
		parents = append(parents, filepath.Dir(at))
	}
	if err := fsys.MkdirAll(dir); err != nil {
		return err
	}
	for _, parent := range parents {
		if err := fsys.SyncDir(parent); err != nil {
			return err
		}
	}
	return nil
}

// MakeHostDir is MakeDir on the operating system's file system, for use before an FS is open.
func MakeHostDir(dir string) error {
	if disk, _ := sys.SimulatedDisk(); sys.Simulated {
		return MakeDir(disk.(FS), dir)
	}
	return MakeDir(tree{}, dir)
}
