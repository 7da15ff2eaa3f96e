package mqtt

// fifo is a queue that does not allocate in the steady state. The zero fifo is empty.
type fifo[T any] struct {
	items []T
	head  int
}

func (q *fifo[T]) len() int        { return len(q.items) - q.head }
func (q *fifo[T]) all() []T        { return q.items[q.head:] }
func (q *fifo[T]) push(items ...T) { q.items = append(q.items, items...) }

// drop removes the first n items.
func (q *fifo[T]) drop(n int) {
	if q.head += n; 2*q.head >= len(q.items) {
		kept := copy(q.items, q.all())
		clear(q.items[kept:])
		q.items, q.head = q.items[:kept], 0
	}
}

// take removes and returns item i, in time proportional to i.
func (q *fifo[T]) take(i int) T {
	all := q.all()
	item := all[i]
	copy(all[1:], all[:i])
	q.drop(1)
	return item
}

// trim frees the memory of an empty queue with room for more than n items.
func (q *fifo[T]) trim(n int) {
	if len(q.items) == 0 && cap(q.items) > n {
		q.items = nil
	}
}
