package diskio

import (
	"errors"

	"golang.org/x/sys/unix"
)

// ErrLocked says that another process holds the lock.
var ErrLocked = errors.New("locked by another process")

// ErrFault says that mapped bytes could not be read: the file was cut by somebody else or the disk failed.
var ErrFault = errors.New("mapped bytes cannot be read")

// ErrForeignFile says that an op names a file that another FS opened, or none. It is the caller's mistake.
var ErrForeignFile = errors.New("file was not opened by this file system")

// ErrRingRefused says that the ring backend was asked for where the host does not allow io_uring.
var ErrRingRefused = errors.New("io_uring is not available")

// Short tells whether an error is of something that a host runs short of and may have again: room, files that may be open,
// memory, a file system that may be written. What failed with it, unless it was a sync, did nothing, and may be tried again.
func Short(err error) bool { return ShortOf(err) != "" }

// ShortOf names what an error is of for which Short holds, and is empty for others.
func ShortOf(err error) string {
	switch {
	case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
		return "room"
	case errors.Is(err, unix.EROFS):
		return "a file system that may be written"
	case errors.Is(err, unix.EMFILE), errors.Is(err, unix.ENFILE):
		return "files that may be open"
	case errors.Is(err, unix.ENOMEM):
		return "memory"
	}
	return ""
}

// ErrUnfinished says that a Ring wrote only a part of an op, or nothing, without a definite error.
var ErrUnfinished = errors.New("the ring did not finish the write")
