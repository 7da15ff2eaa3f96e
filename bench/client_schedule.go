package bench

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// schedule fixes the send time of each request of an open loop, which is a load at a fixed rate that does not wait for the broker. The
// connections take turns.
type schedule struct {
	start       int64   // on the run's clock
	rate        float64 // Requests per second, of all connections together.
	connections int
}

// at returns when the n-th request of a connection is due, in nanoseconds on the run's clock.
func (s schedule) at(connection int, n int64) int64 {
	number := n*int64(s.connections) + int64(connection)
	return s.start + int64(float64(number)*1e9/s.rate)
}

// sleepMax limits a single sleep, so that the end of the run is noticed.
const sleepMax = 20 * time.Millisecond

// pacer sleeps on a timerfd, whose expiry is a poller event just like a response. Go's timers fire up to a millisecond late in
// an idle process, and a thread in nanosleep keeps its P from the goroutines that read responses until sysmon retakes it.
// Either delay would exceed a good broker's latency.
type pacer struct {
	clock clock
	file  *os.File // a timerfd, known to the runtime's poller
	raw   syscall.RawConn
}

func newPacer(c clock) (pacer, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return pacer{}, os.NewSyscallError("timerfd_create", err)
	}

	p := pacer{clock: c, file: os.NewFile(uintptr(fd), "timer of a schedule")}
	p.raw, err = p.file.SyscallConn()
	if err != nil {
		p.file.Close()
	}
	return p, err
}

// release closes the timer.
func (p pacer) release() { p.file.Close() }

// until waits until the time at, in nanoseconds on the run's clock. It returns false if the gate has stopped the load or ctx is done.
func (p pacer) until(ctx context.Context, g *gate, at int64) (bool, error) {
	for {
		left := time.Duration(at - p.clock.now())
		if left <= 0 {
			return ctx.Err() == nil && !g.stopped.Load(), nil
		}
		if ctx.Err() != nil || g.stopped.Load() {
			return false, nil
		}
		if err := p.sleep(min(left, sleepMax)); err != nil {
			return false, fmt.Errorf("wait until a request is due: %w", err)
		}
	}
}

// sleep waits for up to d. The timerfd is never read, because setting it resets its count of expirations.
func (p pacer) sleep(d time.Duration) error {
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}
	var failed error
	set := false
	err := p.raw.Read(func(fd uintptr) bool { // Called a second time when the timer fires.
		if set {
			return true
		}
		set = true
		failed = unix.TimerfdSettime(int(fd), 0, &spec, nil)
		return failed != nil
	})
	return cmp.Or(failed, err)
}
