//go:build !sim

package sys

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// SimulatedDisk returns the disk of the calling process in the simulation and the id of its boot, and otherwise nil.
func SimulatedDisk() (disk any, bootID string) { return nil, "" }

// Stat is os.Stat.
func Stat(path string) (fs.FileInfo, error) { return os.Stat(path) }

// Lstat is os.Lstat.
func Lstat(path string) (fs.FileInfo, error) { return os.Lstat(path) }

// ReadFile is os.ReadFile.
func ReadFile(path string) ([]byte, error) { return os.ReadFile(path) }

// ReadDir is os.ReadDir.
func ReadDir(path string) ([]fs.DirEntry, error) { return os.ReadDir(path) }

// Remove is os.Remove.
func Remove(path string) error { return os.Remove(path) }

// Open is os.Open.
func Open(path string) (File, error) { return os.Open(path) }

func create(path string) (File, error) { return os.Create(path) }

func rename(from, to string) error { return os.Rename(from, to) }

func syncParent(path string) error {
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
