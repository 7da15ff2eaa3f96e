package perf

import (
	"io"
	"runtime"

	"golang.org/x/sys/unix"
)

// GiveWay yields to goroutines that wait for the caller's P and to threads that wait for its CPU. Long work calls it about
// every 0.1 ms: the kernel would let a woken thread wait for the rest of the time slice (see docs/reference/performance.md).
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

// YieldingWriter gives way after each write, for long work that a library does in pieces.
type YieldingWriter struct{ io.Writer }

// Write implements io.Writer.
func (w YieldingWriter) Write(p []byte) (int, error) {
	defer GiveWay()
	return w.Writer.Write(p)
}

const (
	// longBytes is more than an event loop handles of one request: work on so many bytes is a worker's, and gives way.
	longBytes = 4 << 20
	// longStepBytes takes about 0.1 ms to copy to fresh pages.
	longStepBytes = 128 << 10
)

// Copy is copy for bytes of any length that do not overlap. The builtin cannot be preempted, so a record of 100 MB would
// keep its P, and with a collection due all others, for as long.
func Copy(dst, src []byte) int {
	if len(src) <= longBytes {
		return copy(dst, src)
	}
	return copyLong(dst, src)
}

func copyLong(dst, src []byte) (n int) {
	for total := min(len(dst), len(src)); n < total; GiveWay() {
		n += copy(dst[n:], src[n:min(n+longStepBytes, total)])
	}
	return n
}
