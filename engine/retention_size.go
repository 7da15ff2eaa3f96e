package engine

import (
	"maps"
	"slices"
	"sync"

	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// sizeLimiter is the goroutine that applies retention.bytes to the shards that have grown by a segment. A fast producer would fill the
// disk between two checks of the expirer.
type sizeLimiter struct {
	store *Store
	wake  chan struct{}
	stop  chan struct{}

	mu    sync.Mutex // a leaf
	grown map[model.ShardID]bool
}

func newSizeLimiter(s *Store) *sizeLimiter {
	return &sizeLimiter{store: s, wake: make(chan struct{}, 1), stop: make(chan struct{})}
}

// noteGrown queues a shard that leads and has a limit. A follower keeps all that its leader has room for, so beyond the limit it
// compresses at once, as the leader does. It does not block.
func (l *sizeLimiter) noteGrown(sh *Shard) {
	config := sh.config.Load()
	if !config.LimitsBytes() {
		return
	}
	if sh.following.Load() {
		if list := sh.list.Load(); list.diskBytes() > config.RetentionBytes {
			sh.CompressSoon(min(sh.highWatermark.Load(), list.active().base))
		}
		return
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if l.grown == nil {
		l.grown = make(map[model.ShardID]bool)
	}
	l.grown[sh.id] = true
	signal(l.wake)
}

func (l *sizeLimiter) run() { runRounds(l.wake, l.stop, l.round) }

// round applies the limits of the queued shards, and reports whether there were any.
func (l *sizeLimiter) round() bool {
	l.mu.Lock()
	grown := l.grown
	l.grown = nil
	l.mu.Unlock()
	if len(grown) == 0 || l.store.retentionHeld() {
		return false
	}

	var shards []*Shard
	for _, id := range slices.SortedFunc(maps.Keys(grown), ondisk.CompareShardIDs) {
		if sh := l.store.Shard(id); sh != nil {
			shards = append(shards, sh)
		}
	}
	together(shards, func(sh *Shard) { sh.retainOrWarn(0 /* now */, false /* byAge */) })
	return true
}
