package perf

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// stepMin is the least change of the wall clock against the monotonic one that counts as a step. NTP's slewing moves both.
	stepMin = time.Second
	// stepProbation is how long the wall clock has to keep to a new time before that is believed.
	stepProbation = 10 * time.Minute
)

// processStart has a reading of both clocks.
var processStart = time.Now()

// ClockSteps returns how far the wall clock was stepped, in sum, between the start of the process and a result of time.Now. A
// suspended host looks like a step forward. For a time without a monotonic reading it is 0.
func ClockSteps(now time.Time) time.Duration {
	return now.Round(0).Sub(processStart.Round(0)) - now.Sub(processStart)
}

// SteadyClock is the wall clock for whatever expires by it. After a step it goes on from the old time, until the new one has held
// for ten minutes, so a clock that jumps and is set right again makes nothing expire: neither at once, nor later through a time
// that was noted meanwhile. The zero value believes the clock as it was at the start of the process. It is safe for concurrent use.
type SteadyClock struct {
	believed atomic.Int64 // the ClockSteps that count, as a time.Duration
	doubting atomic.Bool

	mu      sync.Mutex
	doubted time.Duration // the ClockSteps on probation
	since   time.Duration // after the start of the process
}

// Millis converts a result of time.Now to steady Unix milliseconds. It does not allocate.
func (c *SteadyClock) Millis(now time.Time) int64 {
	return now.Add(-c.unbelieved(ClockSteps(now), now.Sub(processStart))).UnixMilli()
}

// Earliest is the lesser of Millis and the wall clock. What has expired by it has expired whichever of the two is right.
func (c *SteadyClock) Earliest(now time.Time) int64 { return min(c.Millis(now), now.UnixMilli()) }

// Latest is the greater of the two. What is stamped with it expires no earlier than it should.
func (c *SteadyClock) Latest(now time.Time) int64 { return max(c.Millis(now), now.UnixMilli()) }

// unbelieved returns the part of steps that does not count yet.
func (c *SteadyClock) unbelieved(steps, elapsed time.Duration) time.Duration {
	excess := steps - time.Duration(c.believed.Load())
	if excess.Abs() < stepMin {
		if c.doubting.Load() {
			c.doubting.Store(false)
		}
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.doubting.Swap(true) || (steps-c.doubted).Abs() >= stepMin {
		c.doubted, c.since = steps, elapsed
	}
	if elapsed-c.since < stepProbation {
		return excess
	}
	c.believed.Store(int64(steps))
	return 0
}
