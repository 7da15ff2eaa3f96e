package engine

import (
	"sync"
	"time"
)

// checkpointer is the goroutine that bounds the work of recovery. A checkpoint has three stages: capture snapshots each
// shard under its lock; one group commit fsyncs their segments; commit writes the snapshots to the index store. A snapshot
// whose shard changed its list of segments in between is discarded and taken again later.
type checkpointer struct {
	store *Store
	wake  chan struct{}
	stop  chan struct{}

	mu    sync.Mutex
	dirty []dirtyShard // changed since their last checkpoint

	// checkpoints serializes checkpoints, so that an older one is never committed after a newer one.
	checkpoints sync.Mutex
}

type dirtyShard struct {
	shard *Shard
	since time.Time
}

func newCheckpointer(s *Store) *checkpointer {
	return &checkpointer{store: s, wake: make(chan struct{}, 1), stop: make(chan struct{})}
}

func (k *checkpointer) kick() {
	signal(k.wake)
}

// changed queues a shard for a checkpoint.
func (k *checkpointer) changed(sh *Shard) {
	k.mu.Lock()
	k.dirty = append(k.dirty, dirtyShard{sh, time.Now()})
	k.mu.Unlock()
}

func (k *checkpointer) run() {
	o := &k.store.opts
	tick := min(max(o.CheckpointInterval/8, 10*time.Millisecond), time.Second)
	checkpoints := time.NewTicker(tick)
	defer checkpoints.Stop()
	for {
		select {
		case <-k.stop:
			return
		case <-k.wake:
			k.syncEarly()
			k.checkpointDue(time.Now())
		case <-checkpoints.C:
			k.checkpointDue(time.Now())
		}
	}
}

// checkpointDue checkpoints the shards that have reached CheckpointInterval or CheckpointBytes.
func (k *checkpointer) checkpointDue(now time.Time) {
	var due []*Shard
	k.mu.Lock()
	kept := k.dirty[:0]
	for _, d := range k.dirty {
		if d.shard.checkpoint.bytes.Load() >= k.store.opts.CheckpointBytes || now.Sub(d.since) >= k.store.opts.CheckpointInterval {
			d.shard.checkpoint.queued.Store(false)
			due = append(due, d.shard)
		} else {
			kept = append(kept, d)
		}
	}
	clear(k.dirty[len(kept):])
	k.dirty = kept
	k.mu.Unlock()
	if len(due) == 0 {
		return
	}
	if err := k.checkpointAll(due); err != nil {
		k.store.log.Error("checkpoint failed", "shards", len(due), "err", err)
	}
}

// syncEarly fsyncs the oldest dirty files when they fill too much of the open-file cache, so that writers do not have to.
func (k *checkpointer) syncEarly() {
	handles := &k.store.handles
	if !handles.crowded.Swap(false) {
		return
	}
	if err := handles.syncOldest(handles.syncMax()); err != nil {
		k.store.log.Error("early sync failed", "err", err)
	}
}
