// Package throttle limits background transfers, such as compaction, uploads and mirroring, to a rate in bytes per second.
package throttle

import (
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// Bucket is a token bucket that accepts transfers of any size by going into debt, and saves up nothing while idle. It never
// blocks: callers wait by themselves, so that they can notice a changed rate. The zero value is ready to use, and it is safe for
// concurrent use.
type Bucket struct {
	mu      sync.Mutex
	limiter *rate.Limiter
	latest  time.Time // The latest time passed to Reserve. The limiter would count an interval twice if time went backward.
}

// Reserve books a transfer that is ready at now, and returns its time slot: earlier transfers are paid for at start, and this
// one at end. perSecond must be positive, and applies to earlier debt as well.
func (b *Bucket) Reserve(now time.Time, bytes, perSecond int64) (start, end time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.limiter == nil {
		b.limiter = rate.NewLimiter(rate.Limit(perSecond), 0)
	}
	if now.Before(b.latest) {
		now = b.latest
	}
	b.latest = now
	b.limiter.SetLimitAt(now, rate.Limit(perSecond))
	start = now.Add(b.limiter.ReserveN(now, 0).DelayFrom(now))
	// The limiter refuses a reservation above its burst. Raising the burst for an instant adds no tokens.
	b.limiter.SetBurstAt(now, int(bytes))
	end = now.Add(b.limiter.ReserveN(now, int(bytes)).DelayFrom(now))
	b.limiter.SetBurstAt(now, 0)
	return start, end
}

// Reset forgives the debt.
func (b *Bucket) Reset() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.limiter, b.latest = nil, time.Time{}
}
