//go:build !race

package perf

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// Read is unix.Read for a non-blocking descriptor and at most about a megabyte. Like Vector.Write, it keeps its P.
func Read(fd int, p []byte) (int, error) { return rawIO(unix.SYS_READ, fd, p) }

// Write is unix.Write with the same restrictions as Read.
func Write(fd int, p []byte) (int, error) { return rawIO(unix.SYS_WRITE, fd, p) }

func rawIO(call uintptr, fd int, p []byte) (int, error) {
	n, _, errno := unix.RawSyscall(call, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)))
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
