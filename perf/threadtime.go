package perf

import (
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"millrace/internal/sys"
)

// CPUTimeOf calls f and returns the CPU time that it took on the calling goroutine, which a busy host and a slow disk do not
// change. It costs two system calls, and f runs locked to its thread. In the simulation, code takes no time.
func CPUTimeOf(f func()) time.Duration {
	if sys.Simulated {
		f()
		return 0
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	began := threadTime()
	f()
	return threadTime() - began
}

func threadTime() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t) // Every thread has this clock.
	return time.Duration(t.Nano())
}
