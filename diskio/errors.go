package diskio

import (
	"errors"

	"golang.org/x/sys/unix"
)

// ErrLocked means that another process holds the lock.
var ErrLocked = errors.New("locked by another process")

// ErrFault means that mapped bytes could not be read: another process truncated the file, or the disk failed.
var ErrFault = errors.New("mapped bytes cannot be read")

// ErrForeignFile means that an op has no file, or one of another implementation of FS. It indicates a bug in the caller.
var ErrForeignFile = errors.New("file was not opened by this file system")

// ErrRingRefused means that the ring backend was requested but the host does not allow io_uring.
var ErrRingRefused = errors.New("io_uring is not available")

// Short reports whether err is caused by a resource shortage that may pass: disk space, file descriptors, memory, or a file
// system that is mounted read-only. An operation that failed this way may be retried, unless it was an fsync. A write may have
// stored a part of its bytes.
func Short(err error) bool { return ShortOf(err) != "" }

// ShortOf names the resource whose shortage caused err, or returns "" if Short is false for it.
func ShortOf(err error) string {
	switch {
	case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
		return "room"
	case errors.Is(err, unix.EROFS):
		return "a writable file system"
	case errors.Is(err, unix.EMFILE), errors.Is(err, unix.ENFILE):
		return "file descriptors"
	case errors.Is(err, unix.ENOMEM):
		return "memory"
	}
	return ""
}

// ErrUnfinished means that io_uring wrote only part of an op, or nothing, without a definite error, or that FS.WriteThrough
// declined the write. The caller repeats the whole write with ordinary calls.
var ErrUnfinished = errors.New("the ring did not finish the write")
