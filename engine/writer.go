package engine

import (
	"slices"
	"sync"
)

// writer is the goroutine that writes what gathered in its shards, one round after the other.
type writer struct {
	batch  writeBatch
	opener *opener // nil once it has stopped
	wake   chan struct{}
	stop   chan struct{}
	spare  []*Shard

	mu    sync.Mutex
	queue []*Shard
}

func newWriter(s *Store) *writer {
	return &writer{batch: newWriteBatch(s), opener: newOpener(s), wake: make(chan struct{}, 1), stop: make(chan struct{})}
}

// enqueue tells the writer that something gathered in a shard. It does not block.
func (w *writer) enqueue(sh *Shard) {
	w.mu.Lock()
	w.queue = append(w.queue, sh)
	w.mu.Unlock()
	signal(w.wake)
}

func (w *writer) run() {
	var opener sync.WaitGroup
	opener.Go(w.opener.run)
	runRounds(w.wake, w.stop, w.round)
	close(w.opener.stop)
	opener.Wait()
	w.opener = nil
	for w.round() { // the shards that the opener handed back
	}
}

// round writes what has gathered. It returns false when there was nothing.
func (w *writer) round() bool {
	w.mu.Lock()
	shards := w.queue
	w.queue = w.spare[:0]
	w.mu.Unlock()
	w.spare = shards
	if len(shards) == 0 {
		return false
	}
	now := w.batch.store.nowMillis()
	if w.opener != nil {
		shards = slices.DeleteFunc(shards, func(sh *Shard) bool { return w.opener.divert(sh, now) })
	}
	w.batch.writeShards(shards, now)
	clear(shards)
	return true
}
