package netio

import (
	"time"

	"millrace/internal/sys"
)

// Instant is a reading of the monotonic clock. It is a third of the size of a time.Time, which matters in per-connection state.
// The zero Instant precedes every reading and means "not set".
type Instant int64

// InstantOf converts a time that derives from time.Now. It counts from a second before the process began, so that no reading is zero.
func InstantOf(t time.Time) Instant { return Instant(t.Sub(sys.ProcessStart()) + time.Second) }

// Age returns the time from i to now.
func (i Instant) Age(now time.Time) time.Duration { return time.Duration(InstantOf(now) - i) }

// Time converts i to a time.Time. It computes it relative to now, because the wall clock may have been changed since.
func (i Instant) Time(now time.Time) time.Time { return now.Add(-i.Age(now)) }
