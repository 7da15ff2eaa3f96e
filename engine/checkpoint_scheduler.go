package engine

import (
	"sync"
	"sync/atomic"
	"time"

	"millrace/engine/iosched"
	"millrace/internal/fifo"
)

// checkpointer is the goroutine that bounds the work of recovery. A checkpoint has three stages: capture snapshots each
// shard under its lock; one group commit fsyncs their segments; commit writes the snapshots to the index store. A snapshot
// whose shard changed its list of segments in between is discarded and taken again later.
//
// It takes a few shards at a time and rests in between, and starts early enough that each shard still meets its CheckpointInterval.
type checkpointer struct {
	store *Store
	wake  chan struct{}
	stop  chan struct{}

	restUntil time.Time // Only shards that are overdue or full end the rest early.
	retryAt   time.Time // after a failure

	mu    sync.Mutex
	dirty fifo.Queue[dirtyShard] // changed since their last checkpoint
	full  fifo.Queue[*Shard]     // have reached CheckpointBytes

	// checkpoints serializes checkpoints, so that an older one is never committed after a newer one.
	checkpoints sync.Mutex
	// hurryAt is set while a deletion waits for a checkpoint.
	hurryAt atomic.Pointer[time.Time]
}

type dirtyShard struct {
	shard    *Shard
	deadline time.Time
}

func newCheckpointer(s *Store) *checkpointer {
	return &checkpointer{store: s, wake: make(chan struct{}, 1), stop: make(chan struct{})}
}

func (k *checkpointer) kick() {
	signal(k.wake)
}

// changed queues a shard for a checkpoint within CheckpointInterval.
func (k *checkpointer) changed(sh *Shard) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.dirty.Push(dirtyShard{shard: sh, deadline: time.Now().Add(k.store.opts.CheckpointInterval)})
	if k.dirty.Len() == 1 {
		k.kick()
	}
}

// filled queues a shard for a checkpoint at once.
func (k *checkpointer) filled(sh *Shard) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.full.Push(sh)
	k.kick()
}

func (k *checkpointer) run() { runTimedRounds(k.wake, k.stop, k.round) }

// tick is how often the checkpointer looks for shards that are due, and how long it waits after a failure.
func (k *checkpointer) tick() time.Duration {
	return min(max(k.store.opts.CheckpointInterval/8, 10*time.Millisecond), time.Second)
}

// round checkpoints a batch of full shards and a batch of due ones, and returns the time until the next round. During the pause after a
// failure it only calls syncEarly.
func (k *checkpointer) round(now time.Time) time.Duration {
	k.syncEarly()
	if now.Before(k.retryAt) {
		return k.retryAt.Sub(now)
	}

	full := k.takeFull()
	if len(full) > 0 {
		k.checkpoint(full)
	}

	due, wait := k.takeDue(now)
	if len(due) > 0 {
		// Step runs the work at once and does not sleep. It returns the rest that should follow, which takeDue enforces.
		rest := k.store.io.Step(len(due), func() { k.checkpoint(due) })
		k.restUntil = time.Now().Add(k.hurry(rest, len(due)))
	}
	return wait
}

// hurry shortens the rest after a batch of shards if the others would miss their deadline.
func (k *checkpointer) hurry(rest time.Duration, batch int) time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.dirty.Len() == 0 {
		return rest
	}
	return iosched.Hurry(rest, time.Until(k.dirty.All()[0].deadline), k.dirty.Len()/batch)
}

func (k *checkpointer) checkpoint(shards []*Shard) {
	if err := k.checkpointAll(shards); err != nil {
		k.store.log.Error("checkpoint failed", "shards", len(shards), "err", err)
		k.retryAt = time.Now().Add(k.tick())
	}
}

// takeFull returns the next batch of shards that have reached CheckpointBytes, and asks for another round if more are queued.
func (k *checkpointer) takeFull() (full []*Shard) {
	most := k.store.io.Batch()
	k.mu.Lock()
	defer k.mu.Unlock()

	for k.full.Len() > 0 && len(full) < most {
		sh := k.full.Take(0)
		sh.checkpoint.full.Store(false)
		if sh.checkpoint.bytes.Load() >= k.store.opts.CheckpointBytes { // It may have been queued again during its last checkpoint.
			full = append(full, sh)
		}
	}

	if k.full.Len() > 0 {
		k.kick()
	}
	return full
}

// takeDue returns the next batch of shards that CheckpointInterval asks for, and the time until there may be another.
func (k *checkpointer) takeDue(now time.Time) (due []*Shard, wait time.Duration) {
	io := k.store.io
	tick := k.tick()

	k.mu.Lock()
	defer k.mu.Unlock()
	if k.dirty.Len() == 0 {
		return nil, time.Hour
	}

	most := io.Batch()
	left := k.dirty.All()[0].deadline.Sub(now)
	if left <= 0 {
		most = iosched.BatchMax
	} else if now.Before(k.restUntil) {
		return nil, min(k.restUntil.Sub(now), left)
	}

	// Shards are taken ahead of their deadline by the time that all dirty ones need. The margin is for an estimate that is too low,
	// and for other jobs that share the pacer.
	lead := min(3*io.PacedDuration(k.dirty.Len())+2*tick, k.store.opts.CheckpointInterval/2)
	due = k.takeLocked(most, now.Add(lead))
	if len(due) == most {
		return due, 0
	}
	return due, tick
}

// takeLocked removes up to most shards whose deadline is not after a time.
func (k *checkpointer) takeLocked(most int, by time.Time) (due []*Shard) {
	for len(due) < most && k.dirty.Len() > 0 && !k.dirty.All()[0].deadline.After(by) {
		sh := k.dirty.Take(0).shard
		sh.checkpoint.queued.Store(false)
		due = append(due, sh)
	}
	return due
}

// checkpointDirty checkpoints all shards that have changed, without rests.
func (k *checkpointer) checkpointDirty() error {
	k.mu.Lock()
	due := k.takeLocked(k.dirty.Len(), time.Now().Add(k.store.opts.CheckpointInterval))
	k.mu.Unlock()
	return k.checkpointAll(due)
}

// syncEarly fsyncs the oldest dirty files when they fill too much of the open-file cache. It is not paced, since writers are about
// to wait for it.
func (k *checkpointer) syncEarly() {
	handles := &k.store.handles
	mostlyDirty := handles.mostlyDirty.Swap(false)
	if !mostlyDirty {
		return
	}
	if err := handles.syncOldest(handles.syncMax()); err != nil {
		k.store.log.Error("early sync failed", "err", err)
	}
}
