// Package perftest provides kernel-level helpers for the tests of several packages: guard pages and seccomp filters.
package perftest

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// RefuseCalls makes the given system calls fail with errno, as a container's seccomp profile does. It applies permanently to
// the calling thread and to the threads and programs that it starts, so lock the goroutine to its thread first.
func RefuseCalls(errno unix.Errno, calls ...uint32) error {
	const (
		load   = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS
		equal  = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
		result = unix.BPF_RET | unix.BPF_K
	)
	filter := []unix.SockFilter{{Code: load, K: 0}} // load the system call number
	for i, call := range calls {
		filter = append(filter, unix.SockFilter{Code: equal, K: call, Jt: uint8(len(calls) - i)}) // a match jumps to the end
	}
	filter = append(filter,
		unix.SockFilter{Code: result, K: unix.SECCOMP_RET_ALLOW},
		unix.SockFilter{Code: result, K: unix.SECCOMP_RET_ERRNO | uint32(errno)})
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	// The kernel copies the program before the call returns.
	return unix.Prctl(unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&program)), 0, 0)
}
