package node

import (
	"sync"
	"time"

	"millrace/meta/cluster"
	"millrace/node/quota"
)

// clientQuotas is the number of kinds of quota that apply to users and client ids.
const clientQuotas = cluster.ConnectionCreationRate

// throttles measures the time in which each quota has held back any connection of a client. Waits that overlap count once, and a
// wait counts as it passes, since it may be longer than the interval between two readings.
type throttles struct {
	mu    sync.Mutex
	total [clientQuotas]time.Duration // Up to until.
	until [clientQuotas]time.Time
	by    *quota.Client // The quotas that last did so.
}

// Throttled counts a wait that begins now.
func (t *Tally) Throttled(wait quota.Throttle, by *quota.Client) {
	if t.counts != nil {
		t.counts.throttles.add(time.Now(), wait, by)
	}
}

func (t *throttles) add(now time.Time, wait quota.Throttle, by *quota.Client) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.by = by
	if added := wait.Wait - t.leftLocked(wait.Quota, now); added > 0 {
		t.total[wait.Quota] += added
		t.until[wait.Quota] = now.Add(wait.Wait)
	}
}

func (t *throttles) leftLocked(key cluster.QuotaKey, now time.Time) time.Duration {
	return max(t.until[key].Sub(now), 0)
}

func (t *throttles) read(now time.Time) (passed [clientQuotas]time.Duration, by *quota.Client) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key := range clientQuotas {
		passed[key] = t.total[key] - t.leftLocked(key, now)
	}
	return passed, t.by
}

func (t *throttles) inherit(old *throttles) {
	passed, by := old.read(time.Now())
	if by == nil {
		return
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	t.by = by
	for key := range passed {
		t.total[key] += passed[key]
	}
}
