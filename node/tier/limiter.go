package tier

import (
	"context"
	"slices"
	"sync"
)

// limiter limits the requests in flight, admitting them in FIFO order. A throttled request halves the limit, and any other
// request raises it by one, up to max.
type limiter struct {
	max func() int

	mu       sync.Mutex
	running  int
	withheld int // how far throttling has lowered the limit below max
	waiting  []chan struct{}
}

func (l *limiter) acquire(ctx context.Context) error {
	turn := make(chan struct{})
	most := l.max()
	l.mu.Lock()
	l.waiting = append(l.waiting, turn)
	l.admitLocked(most)
	l.mu.Unlock()

	select {
	case <-turn:
		return nil
	case <-ctx.Done():
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.Index(l.waiting, turn); i >= 0 {
		l.waiting = slices.Delete(l.waiting, i, i+1)
	} else {
		// The request was admitted just as ctx ended, so its turn passes on.
		l.running--
		l.admitLocked(most)
	}
	return ctx.Err()
}

func (l *limiter) release(throttled bool) {
	most := l.max()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.running--
	if throttled {
		l.withheld = most - max((most-l.withheld)/2, 1)
	} else {
		l.withheld = max(l.withheld-1, 0)
	}
	l.admitLocked(most)
}

func (l *limiter) admitLocked(most int) {
	for ; len(l.waiting) > 0 && l.running < max(most-l.withheld, 1); l.running++ {
		close(l.waiting[0])
		l.waiting = l.waiting[1:]
	}
}
