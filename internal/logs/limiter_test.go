package logs

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestLimiter(t *testing.T) {
	var l Limiter
	start := time.Unix(1_000_000, 0)
	f := func(at time.Duration, wantSuppressed int64, wantOK bool) {
		t.Helper()
		if suppressed, ok := l.Allow(start.Add(at), time.Minute); suppressed != wantSuppressed || ok != wantOK {
			t.Errorf("at %v: got %d, %v, want %d, %v", at, suppressed, ok, wantSuppressed, wantOK)
		}
	}
	f(0, 0, true)
	f(0, 0, false)
	f(time.Minute-1, 0, false)
	f(time.Minute, 2, true)
	f(time.Minute-1, 0, false) // Another goroutine read the clock earlier.
	f(time.Hour, 1, true)
	f(-time.Hour, 0, true) // The clock was set back.
}

func TestLimiterAllowsOneOfConcurrentLines(t *testing.T) {
	var l Limiter
	var allowed atomic.Int64
	var group sync.WaitGroup
	for range 16 {
		group.Go(func() {
			if l.Due(time.Hour) {
				allowed.Add(1)
			}
		})
	}
	group.Wait()
	if n := allowed.Load(); n != 1 {
		t.Errorf("%d lines were allowed, want 1", n)
	}
}
