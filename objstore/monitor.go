package objstore

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"
)

// failureMemory is how long Failure reports an error if no other request of that kind follows.
const failureMemory = 2 * time.Minute

// Monitor counts the requests that pass through Observe. The zero value is ready for use, and it is safe for concurrent use.
type Monitor struct {
	mu     sync.Mutex
	totals map[Op]Totals
}

// Totals are the counters for one kind of request.
type Totals struct {
	Requests                                int64
	Missing, Throttled, Unavailable, Denied int64
	Time                                    time.Duration

	failure error // the error of the latest request
	failed  time.Time
}

// Observe is an Interceptor that counts requests and their errors.
func (m *Monitor) Observe(ctx context.Context, r Request, send func() error) error {
	began := time.Now()
	err := send()
	if err != nil && ctx.Err() != nil {
		return err // the caller gave up, which says nothing about the store
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.totals == nil {
		m.totals = map[Op]Totals{}
	}
	if r.stored != nil && r.stored.ReadBack { // Its time and its error count as those of the PUT.
		gets := m.totals[OpGet]
		gets.Requests++
		m.totals[OpGet] = gets
	}

	t := m.totals[r.Op]
	t.Requests, t.Time, t.failure, t.failed = t.Requests+1, t.Time+time.Since(began), err, time.Now()
	switch {
	case errors.Is(err, ErrMissing):
		t.Missing, t.failure = t.Missing+1, nil
	case errors.Is(err, ErrThrottled):
		t.Throttled++
	case errors.Is(err, ErrDenied):
		t.Denied++
	case err != nil:
		t.Unavailable++
	}
	m.totals[r.Op] = t
	return err
}

// Totals returns the counts of the kinds that were seen.
func (m *Monitor) Totals() map[Op]Totals {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.totals)
}

// Failure returns the newest recent error among the kinds whose latest request failed, or nil. Kinds are tracked separately,
// since a key may be allowed to read but not to write.
func (m *Monitor) Failure() (failure error) {
	totals, newest := m.Totals(), time.Now().Add(-failureMemory)
	for _, op := range Ops() {
		if t := totals[op]; t.failure != nil && t.failed.After(newest) {
			failure, newest = t.failure, t.failed
		}
	}
	return failure
}
