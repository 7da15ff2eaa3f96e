package engine

import (
	"time"

	"millrace/perf"
)

// The wall clock has jumped if, between two checks, it moved more than clockJump away from the monotonic clock. Nothing is then
// deleted by age for clockHold checks. A jump that is corrected soon thus costs no data, while a lasting change takes effect
// after the hold.
const (
	clockJump = time.Minute
	clockHold = 3
)

// ClockWatch detects jumps of the wall clock by comparing it with the monotonic clock.
type ClockWatch struct {
	wall time.Time // the store's wall clock at the last check
	mono time.Time // the monotonic clock at the last check
	hold int       // the checks that remain until the clock is trusted again
}

// Trusted reports whether ages computed from the wall clock can be trusted. It must be called once per check.
func (c *ClockWatch) Trusted(wall, mono time.Time) bool {
	moved := perf.ClockSteps(wall) // for the first check, which has no previous reading
	if !c.wall.IsZero() {
		// Round strips the monotonic reading, so that the difference is the wall clock's.
		moved = wall.Round(0).Sub(c.wall.Round(0)) - mono.Sub(c.mono)
	}

	if moved.Abs() > clockJump {
		c.hold = clockHold
	} else if c.hold > 0 {
		c.hold--
	}
	c.wall, c.mono = wall, mono
	return c.hold == 0
}
