package engine

import (
	"math"
	"sync"
	"time"
)

// flushTimer is the goroutine that enforces flush.ms: it fsyncs a shard that long after its first unsynced append.
type flushTimer struct {
	store *Store
	group syncGroup
	wake  chan struct{}
	stop  chan struct{}

	mu  sync.Mutex
	due []flushDue
}

type flushDue struct {
	shard *Shard
	at    time.Time
}

func newFlushTimer(s *Store) *flushTimer {
	return &flushTimer{store: s, wake: make(chan struct{}, 1), stop: make(chan struct{})}
}

// note starts the shard's timer unless it is running.
func (f *flushTimer) note(sh *Shard, interval time.Duration) {
	if interval == math.MaxInt64 {
		return
	}
	if running := sh.flushWaits.Swap(true); !running {
		f.schedule(sh, interval)
	}
}

// schedule has the shard fsynced after interval, even if its timer is running and ends later.
func (f *flushTimer) schedule(sh *Shard, interval time.Duration) {
	f.mu.Lock()
	f.due = append(f.due, flushDue{shard: sh, at: time.Now().Add(interval)})
	f.mu.Unlock()
	signal(f.wake)
}

func (f *flushTimer) run() { runTimedRounds(f.wake, f.stop, f.round) }

// round fsyncs the shards that are due and returns the time until the next one is.
func (f *flushTimer) round(now time.Time) time.Duration {
	f.group.reset()
	next := time.Hour

	f.mu.Lock()
	kept := f.due[:0]
	for _, d := range f.due {
		if wait := d.at.Sub(now); wait > 0 {
			kept = append(kept, d)
			next = min(next, wait)
			continue
		}
		d.shard.flushWaits.Store(false)
		f.group.add(d.shard)
	}
	clear(f.due[len(kept):])
	f.due = kept
	f.mu.Unlock()

	if len(f.group.shards) > 0 {
		if err := f.group.sync(f.store); err != nil {
			f.store.log.Error("timed flush failed", "err", err)
		}
	}
	return next
}
