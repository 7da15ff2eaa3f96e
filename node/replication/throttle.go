package replication

import (
	"sync"
	"sync/atomic"
	"time"
)

// throttleStep is the granularity of a throttle. It sends this much time's worth of bytes at once, and saves up at most this
// much idle time.
const throttleStep = 100 * time.Millisecond

// throttle is a token bucket that may go into debt, since an append is sent whole.
type throttle struct {
	rate atomic.Int64 // bytes per second; 0: unlimited

	mu   sync.Mutex
	debt float64       // bytes
	at   time.Duration // when debt was last brought up to date
}

// step returns the bytes of one answer under the throttle, up to most.
func (t *throttle) step(most int) int {
	return int(min(float64(t.rate.Load())*throttleStep.Seconds()+1, float64(most)))
}

// charge adds to the debt, and returns how long until it is paid.
func (t *throttle) charge(bytes int, now time.Duration) time.Duration {
	rate := float64(t.rate.Load())
	if rate == 0 {
		return 0
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	now = max(now, t.at) // another link may have read the clock later and come first
	paid := rate * (now - t.at).Seconds()
	creditMax := rate * throttleStep.Seconds()
	t.debt = max(t.debt-paid, -creditMax) + float64(bytes)
	t.at = now
	return time.Duration(t.debt / rate * float64(time.Second))
}
