// Package owner gives the files that root makes for a broker to the user that the broker runs as. For any other user it does nothing.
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

// brokersOwn matches the entries of a data directory that a broker makes, unlike lost+found or an operator's files.
var brokersOwn = regexp.MustCompile(`^(LOCK|meta|tier|index|written|sync\.failed|(directories|directory|member|secured|evidence)\.json|[0-9a-f]{32}-\d+)([.-]|$)`)

// Restore gives root's files in a data directory to the owner of its lock file, which the broker's first start made. That
// includes what an interrupted command left.
func Restore(dir string) error {
	to := ownerOf(filepath.Join(dir, datadir.LockName))
	if to == nil {
		return nil
	}
	root, err := os.OpenRoot(dir) // the broker's user controls the links in it
	if err != nil {
		return err
	}
	defer root.Close()
	var first error
	_ = fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error { // errors are kept, and the walk goes on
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
		return fmt.Errorf("files in %s may belong to root, and keep the broker from starting: run `chown -R %d:%d %[1]s`: %[4]w", dir, to.Uid, to.Gid, first)
	}
	return nil
}

// Inherit gives a new file or directory to the owner of the directory that it is in.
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

// ownerOf returns nil unless root is running and the file belongs to another user.
func ownerOf(path string) *syscall.Stat_t {
	info, err := os.Lstat(path)
	if err != nil || os.Geteuid() != 0 || info.Sys().(*syscall.Stat_t).Uid == 0 {
		return nil
	}
	return info.Sys().(*syscall.Stat_t)
}

// give checks and changes the same open file, and leaves alone a hard link, which may be to any file of root's.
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
