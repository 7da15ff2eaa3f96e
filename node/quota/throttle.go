package quota

import (
	"math"
	"time"

	"millrace/meta/cluster"
)

// Throttle is how long a client has to wait, and for which of its quotas.
type Throttle struct {
	Wait  time.Duration
	Quota cluster.QuotaKey
}

// Add keeps the longer of two waits.
func (t *Throttle) Add(wait time.Duration, quota cluster.QuotaKey) {
	if wait > t.Wait {
		t.Wait, t.Quota = wait, quota
	}
}

// Milliseconds returns the wait, rounded up.
func (t Throttle) Milliseconds() int32 {
	return int32(min((t.Wait+time.Millisecond-1)/time.Millisecond, math.MaxInt32))
}
