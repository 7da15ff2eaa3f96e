package bench

import (
	"context"
	"testing"
	"time"
)

func TestSchedule(t *testing.T) {
	s := schedule{start: 1000, rate: 2000, connections: 4}
	f := func(connection int, n, want int64) {
		t.Helper()
		if got := s.at(connection, n); got != want {
			t.Errorf("request %d of connection %d at %d, want %d", n, connection, got, want)
		}
	}
	f(0, 0, 1000)
	f(1, 0, 501_000)
	f(3, 0, 1_501_000)
	f(0, 1, 2_001_000)
	f(0, 500, 1_000_001_000)

	// A week at a high rate neither overflows nor drifts.
	s.rate = 1_000_000
	f(0, 7*86400*250_000, 7*86400*1_000_000_000+1000)
}

func TestPacer(t *testing.T) {
	c := clock{time.Now()}
	done := make(chan bool)
	wait := func(ctx context.Context, g *gate, at int64) bool {
		go func() {
			pace, err := newPacer(c)
			if err != nil {
				t.Error(err)
				done <- false
				return
			}
			defer pace.release()
			goOn, err := pace.until(ctx, g, at)
			if err != nil {
				t.Error(err)
			}
			done <- goOn
		}()
		return <-done
	}

	at := c.now() + int64(2*time.Millisecond)
	if !wait(t.Context(), new(gate), at) || c.now() < at {
		t.Error("until returned false, or before the time that was due")
	}
	if !wait(t.Context(), new(gate), 0) {
		t.Error("until returned false for a request that is overdue")
	}

	stopped := new(gate)
	stopped.stopped.Store(true)
	if wait(t.Context(), stopped, c.now()+int64(time.Hour)) {
		t.Error("until returned true although the gate is closed")
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if wait(ctx, new(gate), 0) {
		t.Error("until returned true although the context has ended")
	}
}
