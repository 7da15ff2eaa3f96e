package netio

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestAttachedSource(t *testing.T) {
	s := start(t, Options{Loops: 1})
	l := s.Loops()[0]
	fd, err := unix.Eventfd(0, unix.EFD_NONBLOCK|unix.EFD_CLOEXEC)
	must(t, err)
	defer unix.Close(fd)
	var posted countTask
	var ended atomic.Int64
	wake, _, err := l.Attach(fd, func() { l.Post(&posted) }, func() { ended.Add(1) })
	must(t, err)
	wake()
	eventually(t, "a run after wake", func() bool { return posted.n.Load() == 1 })
	_, err = unix.Write(fd, l.wake[:])
	must(t, err)
	eventually(t, "a run for the descriptor", func() bool { return posted.n.Load() == 2 })
	must(t, s.Stop(context.Background()))
	if _, _, err := l.Attach(fd, nil, nil); err == nil || ended.Load() != 1 {
		t.Errorf("after the stop: ended %d times, Attach gives %v", ended.Load(), err)
	}
}

func TestIdleConnectionsDoNotCountAgainstALoop(t *testing.T) {
	s := &Server{loops: []*Loop{{index: 0}, {index: 1}}}
	now := time.Now()
	for i, ages := range [][]time.Duration{{0}, {time.Hour, time.Minute, time.Minute}} {
		l := s.loops[i]
		for _, age := range ages {
			c := new(Conn)
			l.idle.touch(&c.idle, c, now.Add(-age))
		}
		l.load.Store(int64(len(ages)))
		l.busy.Store(l.idle.countYounger(now, time.Second))
	}
	for i, want := range []int{1, 0, 1, 0} {
		if got := s.leastLoaded().index; got != want {
			t.Fatalf("connection %d goes to loop %d", i, got)
		}
	}
}
