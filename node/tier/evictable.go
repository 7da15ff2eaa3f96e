package tier

import (
	"context"
	"time"

	"millrace/engine/copies"
	"millrace/engine/model"
)

// These bound the reads by which Evictable checks the store.
const (
	evictableTimeout = 2 * time.Second
	storeChecksMax   = 2
)

// Evictable returns the bytes of each local replica that a filling disk could evict now. Plans of moves count them as room, so it
// returns none unless an object can be read: an idle node would not notice that its store is gone.
func (s *Service) Evictable(ctx context.Context) map[model.ShardID]int64 {
	bytes := map[model.ShardID]int64{}
	store := s.storeState()
	var sample logView
	for _, p := range s.all() {
		l, ok := s.evictable(p)
		s.locked(func() { ok = ok && p.decideLocked(l, store, false).Proof != copies.Keep })
		if !ok || !l.tier.Holds() {
			continue
		}

		bytes[p.id] = l.shard.Reader().DiskBytesBelow(l.tier.End)
		sample = l
	}
	if len(bytes) == 0 || s.o.Bucket == nil || !s.canRead(ctx, sample.tier.Head.Name(sample.id)) {
		return nil
	}
	return bytes
}

// canRead reports whether the store returns the first byte of an object in time. A read of a hung mount ignores its context, so it runs
// on another goroutine, and few such reads run at once.
func (s *Service) canRead(ctx context.Context, name string) bool {
	timeout := evictableTimeout
	if deadline, ok := ctx.Deadline(); ok { // The caller's report must arrive even if the store hangs.
		timeout = min(timeout, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if !s.storeChecks.acquire(ctx) {
		return false
	}

	done := make(chan error, 1)
	s.locked(func() {
		s.goLocked(func() {
			defer s.storeChecks.release()
			_, err := getRange(ctx, s.o.Bucket, name, 0, 1)
			done <- err
		})
	})
	select {
	case err := <-done:
		return err == nil
	case <-ctx.Done():
		return false
	}
}
