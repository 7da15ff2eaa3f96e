package tier

import (
	"context"
	"testing"
)

func TestThrottlingHalvesTheRequestsInFlight(t *testing.T) {
	l := limiter{max: func() int { return 8 }}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	// after finishes one request, and returns how many are admitted afterwards.
	after := func(throttled bool) int {
		if err := l.acquire(t.Context()); err != nil {
			t.Fatal(err)
		}
		l.release(throttled)
		for range 20 {
			l.waiting = append(l.waiting, make(chan struct{}))
		}
		if l.acquire(ended) == nil || len(l.waiting)+l.running != 20 {
			t.Fatal("a request that gave up has kept its place")
		}
		admitted := l.running
		l.running, l.waiting = 0, nil
		return admitted
	}
	for i, step := range []struct {
		throttled bool
		want      int
	}{{false, 8}, {true, 4}, {true, 2}, {true, 1}, {true, 1}, {false, 2}, {false, 3}} {
		if got := after(step.throttled); got != step.want {
			t.Errorf("step %d: %d requests, want %d", i, got, step.want)
		}
	}
}
