package engine

import "sync"

// combiner is a group commit for rare work: the callers that arrive while one batch runs share the next, and its fsyncs.
type combiner[T any] struct {
	running sync.Mutex // held while a batch runs

	mu   sync.Mutex
	next *combined[T] // the batch that callers join; nil if none is waiting
}

// combined is one batch. Its result is guarded by the combiner's running.
type combined[T any] struct {
	items []T
	done  bool
	err   error
}

// do adds item to the next batch, waits until that batch has run, and returns its result. The first of the batch's callers to get
// its turn calls run for all of them.
func (c *combiner[T]) do(item T, run func([]T) error) error {
	c.mu.Lock()
	if c.next == nil {
		c.next = new(combined[T])
	}
	batch := c.next
	batch.items = append(batch.items, item)
	c.mu.Unlock()

	c.running.Lock()
	defer c.running.Unlock()
	if !batch.done {
		c.mu.Lock()
		c.next = nil
		c.mu.Unlock()

		batch.err = run(batch.items)
		batch.done = true
	}
	return batch.err
}
