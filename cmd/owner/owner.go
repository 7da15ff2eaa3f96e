// Package owner transfers files that root creates for a broker to the user that the broker runs as. It does nothing unless the
// process runs as root.
package owner

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"

	"millrace/node/datadir"
)

// brokersOwn matches the entries of a data directory that a broker creates, as opposed to lost+found or an operator's files.
var brokersOwn = regexp.MustCompile(`^(LOCK|meta|tier|index|written|sync\.failed|` +
	`(directories|directory|member|secured|evidence)\.json|[0-9a-f]{32}-\d+)([.-]|$)`)

// Restore transfers the root-owned files in a data directory to the owner of its lock file, which the broker created at its
// first start. That includes files left by an interrupted command.
func Restore(dir string) error {
	to := ownerOf(filepath.Join(dir, datadir.LockName))
	if to == nil {
		return nil
	}
	root, err := os.OpenRoot(dir) // The broker's user could plant symbolic links that lead outside.
	if err != nil {
		return err
	}
	defer root.Close()
	var first error
	_ = fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error { // keep the first error and continue
		top, _, _ := strings.Cut(name, "/")
		switch {
		case err != nil, name == ".":
		case !brokersOwn.MatchString(top) && entry.IsDir():
			return fs.SkipDir
		case brokersOwn.MatchString(top) && (entry.IsDir() || entry.Type().IsRegular()):
			err = give(root, name, to)
		}
		if first == nil && !errors.Is(err, fs.ErrNotExist) {
			first = err
		}
		return nil
	})
	if first != nil {
		return fmt.Errorf("files in %s may belong to root, and keep the broker from starting: run `chown -R %d:%d %[1]s`: %[4]w",
			dir, to.Uid, to.Gid, first)
	}
	return nil
}

// Inherit transfers a new file or directory to the owner of its parent directory.
func Inherit(path string) error {
	dir := filepath.Dir(path)
	to := ownerOf(dir + "/.")
	if to == nil {
		return nil
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	return give(root, filepath.Base(path), to)
}

// ownerOf returns the file's status if the process runs as root and the file belongs to another user, and nil otherwise.
func ownerOf(path string) *syscall.Stat_t {
	info, err := os.Lstat(path)
	if err != nil || os.Geteuid() != 0 || info.Sys().(*syscall.Stat_t).Uid == 0 {
		return nil
	}
	return info.Sys().(*syscall.Stat_t)
}

// give changes the owner of a root-owned file. It checks and changes one open descriptor to avoid a race, and skips hard links,
// which could lead to any file that root owns.
func give(root *os.Root, name string, to *syscall.Stat_t) error {
	file, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if s := info.Sys().(*syscall.Stat_t); s.Uid != 0 || !info.IsDir() && s.Nlink > 1 {
		return nil
	}
	return file.Chown(int(to.Uid), int(to.Gid))
}
