package netio

import (
	"errors"
	"slices"

	"github.com/panjf2000/gnet/v2/pkg/netpoll"
)

var errLoopEnded = errors.New("the event loop has ended")

// source is a descriptor other than a socket that a loop polls, such as the io_uring of the engine's writes.
type source struct {
	fd         int
	run, ended func()
}

// RunOnLoop implements Task.
func (s *source) RunOnLoop(*Loop) { s.run() }

// Attach makes the loop call run when fd becomes readable (edge-triggered) and after each call of wake. run must not block. If
// the loop exits before detach is called, it calls ended, which may block. Any goroutine may call Attach, wake and detach. A
// run that was already pending may still happen after detach.
func (l *Loop) Attach(fd int, run, ended func()) (wake, detach func(), err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended {
		return nil, nil, errLoopEnded
	}

	s := &source{fd: fd, run: run, ended: ended}
	if err := l.poller.AddRead(&netpoll.PollAttachment{FD: fd}, true); err != nil {
		return nil, nil, err
	}
	l.sources = append(l.sources, s)
	return func() { l.Post(s) }, func() { l.detach(s) }, nil
}

func (l *Loop) detach(s *source) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.Index(l.sources, s); i >= 0 {
		l.sources = slices.Delete(l.sources, i, i+1)
		_ = l.poller.Delete(s.fd)
	}
}

// onSource runs the source attached to fd, if there is one. Tasks that it posts run immediately, without a system call.
func (l *Loop) onSource(fd int) {
	l.mu.Lock()
	i := slices.IndexFunc(l.sources, func(s *source) bool { return s.fd == fd })
	if i < 0 {
		l.mu.Unlock()
		return
	}
	s := l.sources[i]
	l.woken = true // Post then writes no wake-up, and the onWake below takes its place.
	l.mu.Unlock()

	s.run()
	l.onWake()
}

// endSources notifies the sources that the loop has exited. It sets ended in the same step, so that Attach cannot add a source that
// is never notified. The callbacks may block, and so run without the lock.
func (l *Loop) endSources() {
	l.mu.Lock()
	sources := l.sources
	l.ended = true
	l.sources = nil
	l.mu.Unlock()
	for _, s := range sources {
		s.ended()
	}
}
