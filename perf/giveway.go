package perf

import (
	"io"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// GiveWay yields to goroutines that wait for the caller's P and to threads that wait for its CPU. Long-running work should call
// it about every 0.1 ms, since the kernel would otherwise make a woken thread wait for the rest of the time slice (see
// docs/contributing/hot-path.md).
func GiveWay() {
	runtime.Gosched()
	yieldThread()
}

func yieldThread() { _, _, _ = unix.RawSyscall(unix.SYS_SCHED_YIELD, 0, 0, 0) }

const (
	// yieldCostly is the time from which a yield has given a whole slice to other work, and not just let a woken thread pass.
	yieldCostly = time.Millisecond
	// yieldStepTime is about the least work between two yields, and yieldsSkippedMax bounds the effect of one long pause.
	yieldStepTime    = 25 * time.Microsecond
	yieldsSkippedMax = 1000
)

// Yielder gives way for work of very many steps. On a host whose CPUs are all taken, each yield to the kernel forfeits a time slice:
// the work takes tens of times as long, and all that time its thread holds a P and has the lowest priority, also for the goroutines
// that it runs in between. So after a costly yield, a Yielder works for about as long before it yields to the kernel again. The
// zero value is ready.
type Yielder struct{ skipped int } // skipped counts the yields to the kernel that are still to be left out.

// GiveWay is like the function of that name.
func (y *Yielder) GiveWay() {
	runtime.Gosched()
	y.yieldUnlessSkipped(func() time.Duration {
		began := time.Now()
		yieldThread()
		return time.Since(began)
	})
}

// yieldUnlessSkipped calls yield, which returns how long it took, unless this one is to be skipped.
func (y *Yielder) yieldUnlessSkipped(yield func() time.Duration) {
	if y.skipped > 0 {
		y.skipped--
	} else if took := yield(); took >= yieldCostly {
		y.skipped = int(min(took/yieldStepTime, yieldsSkippedMax))
	}
}

// GiveWayAt calls GiveWay once every 512 iterations of a loop, given the loop index.
func GiveWayAt(element int) {
	if element%512 == 511 {
		GiveWay() //path: loops: a long loop yields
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
	var y Yielder
	for total := min(len(dst), len(src)); n < total; y.GiveWay() {
		n += copy(dst[n:], src[n:min(n+longStepBytes, total)])
	}
	return n
}
