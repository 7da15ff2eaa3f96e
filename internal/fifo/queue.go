// Package fifo provides a queue that does not allocate in the steady state.
package fifo

// Queue keeps its items in one slice. The zero Queue is empty. It is not safe for concurrent use.
type Queue[T any] struct {
	items []T
	head  int
}

// Len returns the number of items.
func (q *Queue[T]) Len() int { return len(q.items) - q.head }

// All returns the items, oldest first. The slice is valid until items are removed.
func (q *Queue[T]) All() []T { return q.items[q.head:] }

// Push adds items at the end.
func (q *Queue[T]) Push(items ...T) { q.items = append(q.items, items...) }

// Drop removes the first n items.
func (q *Queue[T]) Drop(n int) {
	q.head += n
	if 2*q.head >= len(q.items) {
		kept := copy(q.items, q.All())
		clear(q.items[kept:])
		q.items, q.head = q.items[:kept], 0
	}
}

// Take removes and returns item i, in time proportional to i.
func (q *Queue[T]) Take(i int) T {
	all := q.All()
	item := all[i]
	copy(all[1:], all[:i])
	q.Drop(1)
	return item
}

// Extend adds the items that fill appends to the slice passed to it.
func (q *Queue[T]) Extend(fill func([]T) []T) { q.items = fill(q.items) }

// Truncate keeps the first n items.
func (q *Queue[T]) Truncate(n int) {
	clear(q.items[q.head+n:])
	q.items = q.items[:q.head+n]
	q.Drop(0)
}

// Trim frees the memory of an empty queue with room for more than n items.
func (q *Queue[T]) Trim(n int) {
	if len(q.items) == 0 && cap(q.items) > n {
		q.items = nil
	}
}
