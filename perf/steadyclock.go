package perf

import (
	"sync"
	"sync/atomic"
	"time"

	"millrace/internal/sys"
)

const (
	// stepMin is the smallest change of the wall clock relative to the monotonic clock that counts as a step. NTP slewing moves
	// both clocks, so it does not count.
	stepMin = time.Second
	// stepProbation is how long the wall clock must keep a new time before SteadyClock accepts it.
	stepProbation = 10 * time.Minute
)

// ClockSteps returns the net amount by which the wall clock was stepped between the start of the process and now, a result of
// time.Now. Suspending the host looks like a step forward. For a time without a monotonic reading it returns 0.
func ClockSteps(now time.Time) time.Duration {
	start := sys.ProcessStart()
	return now.Round(0).Sub(start.Round(0)) - now.Sub(start)
}

// SteadyClock is a wall clock for expiry decisions that ignores short-lived jumps. After a step it continues from the old time
// until the new one has held for ten minutes. A clock that jumps and is corrected therefore expires nothing, neither at once
// nor later through a timestamp recorded in between. The zero value trusts the clock as it was at the start of the process. It
// is safe for concurrent use.
type SteadyClock struct {
	accepted    atomic.Int64 // the accepted ClockSteps, as a time.Duration
	onProbation atomic.Bool

	mu      sync.Mutex
	pending time.Duration // the ClockSteps on probation
	since   time.Duration // when the probation began, relative to the start of the process
}

// Millis converts a result of time.Now to steady Unix milliseconds. It does not allocate.
func (c *SteadyClock) Millis(now time.Time) int64 {
	return now.Add(-c.unaccepted(ClockSteps(now), now.Sub(sys.ProcessStart()))).UnixMilli()
}

// Earliest returns the lesser of Millis and the wall clock. Anything that has expired by this time has expired by both.
func (c *SteadyClock) Earliest(now time.Time) int64 { return min(c.Millis(now), now.UnixMilli()) }

// Latest returns the greater of Millis and the wall clock. Anything stamped with this time does not expire early by either.
func (c *SteadyClock) Latest(now time.Time) int64 { return max(c.Millis(now), now.UnixMilli()) }

// unaccepted returns the part of steps, a result of ClockSteps, that has not been accepted yet. elapsed is the time since the
// process began. It also runs the probation, which begins when a step is first seen, begins again at another step, and ends when
// the clock steps back or the step is accepted.
func (c *SteadyClock) unaccepted(steps, elapsed time.Duration) time.Duration {
	excess := steps - time.Duration(c.accepted.Load())
	if excess.Abs() < stepMin {
		if c.onProbation.Load() {
			c.onProbation.Store(false)
		}
		return 0
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.onProbation.Swap(true) || (steps-c.pending).Abs() >= stepMin {
		c.pending = steps
		c.since = elapsed
	}
	if elapsed-c.since < stepProbation {
		return excess
	}
	c.accepted.Store(int64(steps))
	return 0
}
