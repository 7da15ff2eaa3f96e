package perf

import (
	"testing"
	"time"
)

func TestSteadyClockBelievesAStepOnceItHasHeld(t *testing.T) {
	const nineDays = 9 * 24 * time.Hour
	var c SteadyClock
	var elapsed time.Duration
	f := func(pass, steps, want time.Duration) {
		t.Helper()
		elapsed += pass
		if got := c.unaccepted(steps, elapsed); got != want {
			t.Errorf("after %v with steps of %v: %v are not accepted, want %v", elapsed, steps, got, want)
		}
	}
	f(time.Hour, nineDays, nineDays) // even at the first reading
	f(5*time.Second, 0, 0)
	f(time.Hour, nineDays, nineDays) // the same jump again starts a new probation
	f(9*time.Minute, -nineDays, -nineDays)
	f(9*time.Minute, -nineDays, -nineDays)
	f(time.Minute, -nineDays, 0)
	f(time.Second, -nineDays+time.Millisecond, 0)
	f(time.Second, 0, nineDays)
}

func TestSteadyClockFollowsAClockWithoutSteps(t *testing.T) {
	var c SteadyClock
	for _, now := range []time.Time{time.Now().Add(time.Hour), time.UnixMilli(1234)} {
		if got := c.Millis(now); got != now.UnixMilli() {
			t.Errorf("%d for %d", got, now.UnixMilli())
		}
	}
}
