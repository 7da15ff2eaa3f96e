package perf

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// GiveWay yields to goroutines that wait for the caller's P and to threads that wait for its CPU. Long work calls it about
// every 0.1 ms: the kernel would let a woken thread wait for the rest of the time slice (see docs/performance.md).
func GiveWay() {
	runtime.Gosched()
	_, _, _ = unix.RawSyscall(unix.SYS_SCHED_YIELD, 0, 0, 0)
}

// GiveWayAt gives way after every 512 elements of a loop.
func GiveWayAt(element int) {
	if element%512 == 511 {
		GiveWay()
	}
}
