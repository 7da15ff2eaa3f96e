package logs

import (
	"sync"
	"time"
)

// Limiter rate-limits one kind of log line, such as an error that every retry repeats. The zero value is ready to use, and it
// is safe for concurrent use.
type Limiter struct {
	mu         sync.Mutex
	last       time.Time // When a line was last allowed.
	suppressed int64
}

// Allow reports whether to log a line now: the first line is allowed at once, and later ones at most once per interval. With an
// allowed line it returns how many were suppressed since the previous one.
func (l *Limiter) Allow(now time.Time, interval time.Duration) (suppressed int64, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	// The absolute difference keeps a clock that was set back from silencing the log.
	if !l.last.IsZero() && now.Sub(l.last).Abs() < interval {
		l.suppressed++
		return 0, false
	}
	suppressed = l.suppressed
	l.last, l.suppressed = now, 0
	return suppressed, true
}

// Due is Allow at the current time, for a line that does not report the number of suppressed ones.
func (l *Limiter) Due(interval time.Duration) bool {
	_, ok := l.Allow(time.Now(), interval)
	return ok
}
