//go:build !race && !sim

package sys

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// RawRead is unix.Read for a non-blocking descriptor and at most about a megabyte. Like Writev, it keeps its P.
func RawRead(fd int, p []byte) (int, error) { return rawIO(unix.SYS_READ, fd, p) }

// RawWrite is unix.Write with the same restrictions as RawRead.
func RawWrite(fd int, p []byte) (int, error) { return rawIO(unix.SYS_WRITE, fd, p) }

func rawIO(call uintptr, fd int, p []byte) (int, error) {
	n, _, errno := unix.RawSyscall(call, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)))
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
