package tier

import "context"

// semaphore has as many slots as its capacity.
type semaphore chan struct{}

// acquire waits for a slot. It returns false if ctx ends first.
func (s semaphore) acquire(ctx context.Context) bool {
	select {
	case s <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (s semaphore) release() { <-s }
