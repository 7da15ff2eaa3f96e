package netio

import "time"

// Instant is a reading of the monotonic clock. It is a third of the size of a time.Time, which counts in the state of a
// connection. The zero Instant is before any reading, and stands for none.
type Instant int64

var clockOrigin = time.Now().Add(-time.Second)

// InstantOf converts a time that derives from time.Now.
func InstantOf(t time.Time) Instant { return Instant(t.Sub(clockOrigin)) }

// Age returns the time from i to now.
func (i Instant) Age(now time.Time) time.Duration { return time.Duration(InstantOf(now) - i) }

// Time converts i back. It counts from now, because the wall clock may have been set in between.
func (i Instant) Time(now time.Time) time.Time { return now.Add(-i.Age(now)) }
