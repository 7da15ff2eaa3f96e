package quota

import (
	"sync"
	"time"
)

// meter measures one client against one quota.
type meter struct {
	madeBy  string // guarded by Limiter.mu
	now     func() time.Duration
	windows Windows

	mu    sync.Mutex
	limit float64 // per second
	used  time.Duration

	sums   []float64 // ring buffer of the totals of recent windows, indexed by window number
	newest int64     // number of the current window

	tokens float64 // balance of the token bucket at the time filled
	filled time.Duration
}

func newMeter(now func() time.Duration, w Windows, limit float64) *meter {
	m := &meter{now: now, windows: w, sums: make([]float64, w.Number), used: now(), filled: now()}
	m.limit = limit
	m.tokens = m.tokensMax()
	return m
}

func (m *meter) setLimit(limit float64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.limit, m.used = limit, m.now()
	m.tokens = min(m.tokens, m.tokensMax())
}

// idle reports whether the meter has been unused for meterIdle or, if atOnce is set, whether its past usage no longer affects
// throttling.
func (m *meter) idle(now time.Duration, atOnce bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if atOnce {
		return now-m.used > time.Duration(m.windows.Number)*m.windows.Length && m.tokens+m.limit*(now-m.filled).Seconds() >= m.tokensMax()
	}
	return now-m.used >= meterIdle
}

// record adds a value to the current window and returns how long it takes until the rate is within the limit.
func (m *meter) record(value float64) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	now, n := m.now(), int64(len(m.sums))
	m.used = now
	at := max(int64(now/m.windows.Length), m.newest)
	for w := max(m.newest, at-n) + 1; w <= at; w++ {
		m.sums[w%n] = 0
	}
	m.newest = at
	m.sums[at%n] += value
	sum := 0.0
	for _, v := range m.sums {
		sum += v
	}
	span := max(time.Duration(n-1)*m.windows.Length+now%m.windows.Length, m.windows.Length)
	return m.wait(sum - m.limit*span.Seconds())
}

// wait returns how long it takes to work off the excess above at the rate limit.
func (m *meter) wait(above float64) time.Duration {
	if above <= 0 {
		return 0
	}
	return time.Duration(min(above/m.limit, waitMax.Seconds()) * float64(time.Second))
}

// take removes n tokens from the bucket, which may go into debt, and returns how long it takes to repay the debt. If strict is
// set, it instead succeeds without a wait unless the bucket is already in debt, in which case it removes nothing.
func (m *meter) take(n float64, strict bool) (wait time.Duration, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.now()
	m.used = now
	m.tokens = min(m.tokens+m.limit*(now-m.filled).Seconds(), m.tokensMax())
	m.filled = now
	if strict && m.tokens < 0 {
		return m.wait(-m.tokens), false
	}
	m.tokens -= n
	if strict {
		return 0, true // any debt is charged to the next request
	}
	return m.wait(-m.tokens), true
}

func (m *meter) tokensMax() float64 {
	return m.limit * (time.Duration(m.windows.Number) * m.windows.Length).Seconds()
}

func (m *meter) burst() float64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.limit * (time.Duration(max(m.windows.Number-1, 1)) * m.windows.Length).Seconds()
}
