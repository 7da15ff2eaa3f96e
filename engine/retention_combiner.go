package engine

import "sync"

// combiner is a group commit for rare work: the callers that arrive while one batch runs share the next, and its fsyncs.
type combiner[T any] struct {
	running sync.Mutex

	mu   sync.Mutex
	next *combined[T]
}

// combined is one batch. Its result is guarded by the combiner's running.
type combined[T any] struct {
	items []T
	done  bool
	err   error
}

// do returns the result of a call of run that began after do, and whose items include this one.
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
		batch.done, batch.err = true, run(batch.items)
	}
	return batch.err
}
