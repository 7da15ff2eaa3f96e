package diskio

import (
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// Permissions of new directories and files: the owner may write, the group may read, and others have no access. The umask
// applies.
const (
	dirMode  = 0o750
	fileMode = 0o640
)

// tree holds the part of FS that is the same for every backend on the host: names, sizes and locks.
type tree struct{ host *pageHost }

// MkdirAll implements FS.
func (tree) MkdirAll(path string) error { return os.MkdirAll(path, dirMode) }

// Create implements FS.
func (t tree) Create(path string) (File, error) {
	return t.openFile(path, unix.O_RDWR|unix.O_CREAT|unix.O_EXCL)
}

// Open implements FS.
func (t tree) Open(path string) (File, error) { return t.openFile(path, unix.O_RDWR) }

// OpenReadOnly implements FS.
func (t tree) OpenReadOnly(path string) (File, error) { return t.openFile(path, unix.O_RDONLY) }

// Remove implements FS.
func (tree) Remove(path string) error { return os.Remove(path) }

// RemoveAll implements FS.
func (tree) RemoveAll(path string) error { return os.RemoveAll(path) }

// Rename implements FS.
func (tree) Rename(from, to string) error { return os.Rename(from, to) }

// List implements FS.
func (tree) List(path string) ([]string, error) {
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	names := make([]string, len(entries))
	for i, entry := range entries {
		names[i] = entry.Name()
	}
	return names, nil
}

// Size implements FS.
func (tree) Size(path string) (int64, error) {
	info, err := os.Stat(path)
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// SyncDir implements FS. syncOnce never repeats the fsync, not even after EINTR, because Linux reports a writeback error only once.
func (tree) SyncDir(path string) error {
	fd, err := openRetry(path, unix.O_RDONLY|unix.O_DIRECTORY)
	if err != nil {
		return &fs.PathError{Op: "open", Path: path, Err: err}
	}
	defer func() { _ = unix.Close(fd) }()
	if err := syncOnce(func() error { return unix.Fsync(fd) }); err != nil {
		return &fs.PathError{Op: "sync", Path: path, Err: err}
	}
	return nil
}

// Free implements FS.
func (tree) Free(path string) (int64, error) {
	var stat unix.Statfs_t
	if err := retry(func() error { return unix.Statfs(path, &stat) }); err != nil {
		return 0, &fs.PathError{Op: "statfs", Path: path, Err: err}
	}
	return int64(stat.Bavail) * stat.Frsize, nil
}

// Place implements FS.
func (tree) Place(path string) (Place, error) {
	var stat unix.Stat_t
	if err := retry(func() error { return unix.Stat(path, &stat) }); err != nil {
		return Place{}, &fs.PathError{Op: "stat", Path: path, Err: err}
	}
	return Place{uint64(stat.Dev), stat.Ino}, nil
}

// openFile opens a file without handing it to the runtime's poller, which could not wait for it anyway.
func (t tree) openFile(path string, flags int) (File, error) {
	fd, err := openRetry(path, flags)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}

	// mmap updates the access time under the address-space lock, so a hung journal would stop the whole process. Only the file's
	// owner may turn that off, and some mounts give new files to another user. There open would create the file and then fail.
	// So O_NOATIME is set afterwards, and a refusal is ignored.
	_, _ = unix.FcntlInt(uintptr(fd), unix.F_SETFL, flags|unix.O_NOATIME)
	return &file{fd: newDescriptor(fd), name: path, host: t.host}, nil
}

// openRetry opens path with O_CLOEXEC, and retries on EINTR.
func openRetry(path string, flags int) (int, error) {
	for {
		fd, err := unix.Open(path, flags|unix.O_CLOEXEC, fileMode)
		if err != unix.EINTR {
			return fd, err
		}
	}
}

// retry calls f until it returns something other than EINTR. The Go runtime preempts goroutines with signals, so EINTR is
// common.
func retry(f func() error) error {
	for {
		if err := f(); err != unix.EINTR {
			return err
		}
	}
}

// NoAtimeRefused reports whether this user may not open a file without updating its access time. The doctor command asks, since
// openFile ignores that refusal.
func NoAtimeRefused(path string) bool {
	fd, err := openRetry(path, unix.O_RDONLY|unix.O_NOATIME)
	if err == nil {
		_ = unix.Close(fd)
	}
	return err == unix.EPERM
}
