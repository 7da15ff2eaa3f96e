package base

import (
	"context"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"millrace/internal/sys"
)

// repeatGrace is how long further signals count as duplicates of the first. A terminal, GNU timeout and service managers send
// one signal to the process and another to its process group.
const repeatGrace = time.Second

// Interruptible returns a context that is cancelled by the first SIGINT, SIGTERM or signal in others. Further signals are
// ignored for repeatGrace. After that they have their default effect, so that another one kills the process.
func Interruptible(parent context.Context, others ...os.Signal) (context.Context, context.CancelFunc) {
	ctx, stop := context.WithCancel(parent)
	if sys.Simulated { // Simulated processes get no signals.
		return ctx, stop
	}
	signals := make(chan os.Signal, 16)
	signal.Notify(signals, append(others, os.Interrupt, syscall.SIGTERM)...)
	go func() {
		defer signal.Stop(signals)
		for ctx.Err() == nil {
			select {
			case s := <-signals:
				if s != syscall.SIGPIPE || unread(os.Stdout, os.Stderr) { // ignore a SIGPIPE from a connection that a broker closed
					stop()
				}
			case <-ctx.Done():
				return
			}
		}
		// The command may finish during this sleep; the process is then exiting anyway.
		time.Sleep(repeatGrace)
	}()
	return ctx, stop
}

// Abandoned returns the signals for a closed terminal (unless nohup ignores it) and a closed output pipe. Commands that must
// clean up data directories or topics treat them as interrupts.
func Abandoned() []os.Signal {
	if signal.Ignored(syscall.SIGHUP) {
		return []os.Signal{syscall.SIGPIPE}
	}
	return []os.Signal{syscall.SIGHUP, syscall.SIGPIPE}
}

// unread reports whether any of the outputs is a pipe or socket whose reader has gone.
func unread(outputs ...*os.File) bool {
	return slices.ContainsFunc(outputs, func(f *os.File) bool {
		state := []unix.PollFd{{Fd: int32(f.Fd())}}
		_, err := unix.Poll(state, 0)
		return err == nil && state[0].Revents&unix.POLLERR != 0
	})
}
