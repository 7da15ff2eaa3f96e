package perf

import (
	"fmt"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// timerSlack is how late a sleep may end when there is only one P.
const timerSlack = 500 * time.Microsecond

// RelaxTimers lets the kernel wake this process's threads, including future ones, up to half a millisecond late. It does so
// only if GOMAXPROCS is 1. The runtime's sysmon thread then takes the P from every system call that it sees twice in a row,
// and polls every 20 us afterwards. With the default timer slack, that costs an event loop a fifth of its CPU.
//
// With more Ps, sysmon leaves system calls alone while one P is idle, and the threads that look for work with short sleeps
// must not oversleep. In a program built with cgo, RelaxTimers fails and changes nothing.
func RelaxTimers() error {
	if runtime.GOMAXPROCS(0) > 1 {
		return nil
	}
	if _, _, code := syscall.AllThreadsSyscall(syscall.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0); code != 0 {
		return fmt.Errorf("set timer slack: %w", code)
	}
	return nil
}
