//go:build sim

package sys

import (
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"millrace/sim/kernel"
)

// hostfiles.go describes everything in this file.

func SimulatedDisk() (disk any, bootID string) {
	h := kernel.Self().Host
	return h.Disk, h.BootID()
}

func disk() vfs.FS { return kernel.Self().Host.Disk.PebbleFS() }

func Stat(path string) (fs.FileInfo, error)  { return disk().Stat(path) }
func Lstat(path string) (fs.FileInfo, error) { return disk().Stat(path) }
func Remove(path string) error               { return disk().Remove(path) }
func Open(path string) (File, error)         { return disk().Open(path) }
func create(path string) (File, error)       { return disk().Create(path, vfs.WriteCategoryUnspecified) }
func rename(from, to string) error           { return disk().Rename(from, to) }

func ReadFile(path string) ([]byte, error) {
	f, err := disk().Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

func ReadDir(path string) (entries []fs.DirEntry, err error) {
	names, err := disk().List(path)
	slices.Sort(names)
	for _, name := range names {
		if info, err := Stat(filepath.Join(path, name)); err == nil {
			entries = append(entries, fs.FileInfoToDirEntry(info))
		}
	}
	return entries, err
}

func syncParent(path string) error {
	dir, err := disk().OpenDir(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
