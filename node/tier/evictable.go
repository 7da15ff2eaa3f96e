package tier

import (
	"context"
	"time"

	"millrace/engine/model"
)

// evictableTimeout bounds the read by which Evictable checks the store.
const evictableTimeout = 2 * time.Second

// Evictable returns the bytes of each local replica that a filling disk could evict now. Plans of moves count them as room, so it
// returns none unless an object can be read: an idle node would not notice that its store is gone.
func (s *Service) Evictable(ctx context.Context) map[model.ShardID]int64 {
	bytes := map[model.ShardID]int64{}
	var sample logView
	for _, p := range s.all() {
		l, ok := s.evictable(p)
		s.locked(func() { ok = ok && p.unverified == nil })
		if !ok || !l.tier.Holds() {
			continue
		}

		reader := l.shard.Reader()
		bytes[p.id] = max(reader.Size()-reader.Behind(l.tier.End), 0)
		sample = l
	}
	if len(bytes) == 0 || s.o.Bucket == nil {
		return nil
	}

	timeout := evictableTimeout
	if deadline, ok := ctx.Deadline(); ok { // The caller's report must arrive even if the store hangs.
		timeout = min(timeout, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if _, err := getRange(ctx, s.o.Bucket, sample.tier.Head.Name(sample.id), 0, 1); err != nil {
		return nil
	}
	return bytes
}
