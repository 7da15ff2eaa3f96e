package admin

import (
	"cmp"
	"sync"
	"time"
)

// These constants control how long a board's rows are reused. Collecting rows costs time in proportion to the number of
// partitions and groups, so it happens only on request, and concurrent requests share one collection.
const (
	boardFresh   = time.Second      // Rows are reused for this long, or longer if collecting is slow.
	boardDivisor = 20               // Collecting takes at most 1/boardDivisor of the time.
	boardOld     = 30 * time.Second // Older rows are not used to compute rates.
)

// board caches the latest snapshot of some changing rows, so that the next snapshot can compute rates. The zero value is ready
// for use.
type board[T any] struct {
	remote  bool          // Collecting may wait for other nodes, which does not count as cost.
	timeout time.Duration // How long it waits for them, if not surveyTimeout.

	mu   sync.Mutex
	at   time.Time
	took time.Duration
	rows []T
}

// look returns recent rows, which the caller must not modify. If the cached rows are too old it calls take with the previous
// rows and their age in seconds, or with nil and 0 if there are none to compare with.
func (b *board[T]) look(take func(before []T, since float64) []T) []T {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	passed := now.Sub(b.at)
	switch {
	case passed < min(max(boardFresh, boardDivisor*b.took), boardOld/2):
		return b.rows
	case passed > boardOld:
		b.rows = take(nil, 0)
	default:
		b.rows = take(b.rows, passed.Seconds())
	}
	b.at, b.took = now, time.Since(now)
	if b.remote {
		b.took = max(b.took-cmp.Or(b.timeout, surveyTimeout), 0)
	}
	return b.rows
}

// rate returns the increase per second from before to now. Rates are pointers because nil means not yet known.
func rate(now, before int64, since float64) *float64 {
	r := float64(max(now-before, 0)) / since
	return &r
}

// byRate puts the higher rate first, unknown ones last.
func byRate(a, b *float64) int {
	known := func(r *float64) float64 {
		if r == nil {
			return -1
		}
		return *r
	}
	return cmp.Compare(known(b), known(a))
}
