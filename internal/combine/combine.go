// Package combine lets concurrent callers share one run of slow work, such as an fsync.
package combine

import "sync"

// Group is a group commit for rare work: the callers that arrive while one batch runs share the next. The zero value is ready
// to use.
type Group[T any] struct {
	running sync.Mutex // held while a batch runs

	mu   sync.Mutex
	next *combined[T] // the batch that callers join; nil if none is waiting
}

// combined is one batch. Its result is guarded by the group's running.
type combined[T any] struct {
	items []T
	done  bool
	err   error
}

// Do adds item to the next batch, waits until that batch has run, and returns its result. The first of the batch's callers to get
// its turn calls run for all of them.
func (g *Group[T]) Do(item T, run func([]T) error) error {
	g.mu.Lock()
	if g.next == nil {
		g.next = new(combined[T])
	}
	batch := g.next
	batch.items = append(batch.items, item)
	g.mu.Unlock()

	g.running.Lock()
	defer g.running.Unlock()
	if !batch.done {
		g.mu.Lock()
		g.next = nil
		g.mu.Unlock()

		batch.err = run(batch.items)
		batch.done = true
	}
	return batch.err
}
