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

// schedule says when each request of an open loop is due, whatever the broker does. Connections take turns.
type schedule struct {
	start       int64 // on the run's clock
	rate        float64
	connections int
}

// at returns when the n-th request of a connection is due, in nanoseconds on the run's clock.
func (s schedule) at(connection int, n int64) int64 {
	turn := n*int64(s.connections) + int64(connection)
	return s.start + int64(float64(turn)*1e9/s.rate)
}

// napMax bounds a sleep, so that the end of a run is seen.
const napMax = 20 * time.Millisecond

// pacer sleeps until a time by a timer of the kernel, whose end is an event as an answer is. The runtime's timers
// are late by up to a millisecond when all else is idle, and a thread that sleeps by itself keeps its processor from
// the goroutines that read answers until the runtime's monitor comes by: either would be the larger part of a good
// broker's latency.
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

// release gives the timer back.
func (p pacer) release() { p.file.Close() }

// until waits for the time to come. It returns false when the gate stopped or ctx ended before.
func (p pacer) until(ctx context.Context, g *gate, at int64) (bool, error) {
	for {
		left := time.Duration(at - p.clock.now())
		if left <= 0 {
			return ctx.Err() == nil && !g.stopped.Load(), nil
		}
		if ctx.Err() != nil || g.stopped.Load() {
			return false, nil
		}
		if err := p.sleep(min(left, napMax)); err != nil {
			return false, fmt.Errorf("wait until a request is due: %w", err)
		}
	}
}

// sleep may return early. The timer is not read: setting it forgets how often it was over.
func (p pacer) sleep(d time.Duration) error {
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}
	var failed error
	set := false
	err := p.raw.Read(func(fd uintptr) bool { // is called again at the timer's event
		if set {
			return true
		}
		set = true
		failed = unix.TimerfdSettime(int(fd), 0, &spec, nil)
		return failed != nil
	})
	return cmp.Or(failed, err)
}
