package perf

import (
	"io"
	"runtime"

	"golang.org/x/sys/unix"
)

// GiveWay yields to goroutines that wait for the caller's P and to threads that wait for its CPU. Long-running work should call
// it about every 0.1 ms, since the kernel would otherwise make a woken thread wait for the rest of the time slice (see
// docs/reference/performance.md).
func GiveWay() {
	runtime.Gosched()
	_, _, _ = unix.RawSyscall(unix.SYS_SCHED_YIELD, 0, 0, 0)
}

// GiveWayAt calls GiveWay once every 512 iterations of a loop, given the loop index.
func GiveWayAt(element int) {
	if element%512 == 511 {
		GiveWay()
	}
}

// YieldingWriter calls GiveWay after each write. It is for long-running library code that writes its output in pieces.
type YieldingWriter struct{ io.Writer }

// Write implements io.Writer.
func (w YieldingWriter) Write(p []byte) (int, error) {
	defer GiveWay()
	return w.Writer.Write(p)
}

const (
	// longBytes is more than an event loop ever handles for one request. Work on that many bytes runs on a worker, and must
	// yield.
	longBytes = 4 << 20
	// longStepBytes takes about 0.1 ms to copy to fresh pages.
	longStepBytes = 128 << 10
)

// Copy is like the builtin copy for non-overlapping slices, but yields during very long copies. The builtin cannot be
// preempted, so copying a 100 MB record would block its P for the whole time, and all other Ps too if a garbage collection were
// due.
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
