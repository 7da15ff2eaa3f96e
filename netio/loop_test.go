package netio

import (
	"encoding/binary"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

type countTask struct {
	n    atomic.Int64
	last func()
	at   int64
}

func (c *countTask) RunOnLoop(*Loop) {
	if c.n.Add(1) == c.at {
		c.last()
	}
}

func TestPostRunsEveryTaskInOrder(t *testing.T) {
	s := start(t, Options{Loops: 2})
	const posters, each = 4, 5000
	for _, l := range s.Loops() {
		var ran atomic.Int64
		var got [posters][]int
		var wait sync.WaitGroup
		for p := range posters {
			wait.Go(func() {
				for i := range each {
					l.Post(taskFunc(func(on *Loop) {
						if on != l {
							t.Error("wrong loop")
						}
						got[p] = append(got[p], i)
						ran.Add(1)
					}))
				}
			})
		}
		wait.Wait()
		eventually(t, "all ran", func() bool { return ran.Load() == posters*each })
		for p := range got {
			for i, n := range got[p] {
				if n != i {
					t.Fatalf("task %d of poster %d ran as number %d", n, p, i)
				}
			}
		}
	}
}

func TestPostDoesNotAllocate(t *testing.T) {
	s := start(t, Options{Loops: 1})
	const batch = 100
	done := make(chan struct{}, 1)
	task := &countTask{last: func() { done <- struct{}{} }}
	l := s.Loops()[0]
	round := func() {
		task.at = task.n.Load() + batch
		for range batch {
			l.Post(task)
		}
		<-done
	}
	for range 20 {
		round()
	}
	if n := testing.AllocsPerRun(200, round); n > 0 {
		t.Fatalf("%v allocations for %d posts", n, batch)
	}
}

// TestYield runs a task that wakes a goroutine, which posts the next task. After Yield, that goroutine has run by the time the
// loop takes its tasks, so its Post needs no wake-up: each round costs only the test's and the loop's own.
func TestYield(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	l := start(t, Options{Loops: 1}).Loops()[0]
	work, over := make(chan struct{}), make(chan struct{})
	defer close(work)
	go func() {
		for range work {
			l.Post(taskFunc(func(*Loop) { over <- struct{}{} }))
		}
	}()
	round := func() {
		l.Post(taskFunc(func(l *Loop) {
			work <- struct{}{}
			l.Yield()
			l.Yield()
		}))
		<-over
	}
	round()
	var wakes [8]byte // the counter of the loop's eventfd, which the loop never reads
	_, err := unix.Read(l.wakeFD, wakes[:])
	must(t, err)
	const rounds = 1000
	for range rounds {
		round()
	}
	_, err = unix.Read(l.wakeFD, wakes[:])
	must(t, err)
	// The scheduler may preempt the loop at any time, but rarely does.
	if n := binary.NativeEndian.Uint64(wakes[:]); n > 2*rounds+5 {
		t.Errorf("%d wakes in %d rounds", n, rounds)
	}
}

func TestPostAfterStopIsDropped(t *testing.T) {
	s := start(t, Options{})
	l := s.Loops()[0]
	must(t, s.Stop(t.Context()))
	l.Post(taskFunc(func(*Loop) { t.Error("ran") }))
}

func TestTimerFiresInTimeAndCanBeMoved(t *testing.T) {
	fired := make(chan time.Time, 10)
	s := start(t, Options{Loops: 1, Handler: &handler{onTimer: func(*Loop) { fired <- time.Now() }}})
	l := s.Loops()[0]
	on := func(f func()) {
		done := make(chan struct{})
		l.Post(taskFunc(func(*Loop) { f(); close(done) }))
		<-done
	}
	begin := time.Now()
	on(func() { l.SetTimer(l.server.options.Handler, begin.Add(30*time.Millisecond)) })
	if at := <-fired; at.Sub(begin) < 30*time.Millisecond {
		t.Fatalf("fired after %v", at.Sub(begin))
	}
	begin = time.Now()
	on(func() {
		l.SetTimer(l.server.options.Handler, begin.Add(time.Hour))
		l.SetTimer(l.server.options.Handler, begin.Add(20*time.Millisecond)) // nearer
		l.SetTimer(l.server.options.Handler, begin.Add(60*time.Millisecond)) // farther
	})
	if at := <-fired; at.Sub(begin) < 60*time.Millisecond {
		t.Fatalf("fired after %v", at.Sub(begin))
	}
	on(func() { l.SetTimer(l.server.options.Handler, time.Now().Add(-time.Second)) }) // past: at once
	<-fired
	on(func() {
		l.SetTimer(l.server.options.Handler, time.Now().Add(10*time.Millisecond))
		l.SetTimer(l.server.options.Handler, time.Time{})
	})
	select {
	case <-fired:
		t.Fatal("a cleared timer fired")
	case <-time.After(40 * time.Millisecond):
	}
}
