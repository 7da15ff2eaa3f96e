package fair

import "math"

// Queue orders waiting clients by how much they have been served, least first (start-time fair queuing). Clients that always have work
// get equal shares, and one that asks for less than its share goes ahead of them. It is not safe for concurrent use.
type Queue[T any] struct {
	// Turn is about what a client is served at once. No client counts as more than a turn behind the others, so a long pause earns little.
	Turn int64

	clock   Usage // of the clients that are being served
	arrived uint64
	heap    []waiter[T]
}

// Usage is what one client has been served. The zero value is that of a new client.
type Usage int64

type waiter[T any] struct {
	client  T
	usage   Usage
	arrival uint64
}

func (w *waiter[T]) precedes(other *waiter[T]) bool {
	return w.usage < other.usage || (w.usage == other.usage && w.arrival < other.arrival)
}

// Len returns the number of waiting clients.
func (q *Queue[T]) Len() int { return len(q.heap) }

// Charge adds to a client's usage. The clock follows it while nobody waits, so that a time alone is not held against it.
func (q *Queue[T]) Charge(usage *Usage, served int) {
	*usage = max(*usage, q.clock-Usage(q.Turn)) + Usage(served)
	if len(q.heap) == 0 {
		q.clock = max(q.clock, *usage-Usage(q.Turn))
	}
}

// Push adds a client. A usage from another queue must be reset first.
func (q *Queue[T]) Push(client T, usage Usage) {
	usage = max(usage, q.clock-Usage(q.Turn))
	q.arrived++
	q.heap = append(q.heap, waiter[T]{client, usage, q.arrived})
	q.raise(len(q.heap) - 1)
}

// PromoteOldest makes the client that has waited longest the next one, whatever its usage. The queue must not be empty.
func (q *Queue[T]) PromoteOldest() {
	oldest := 0
	for i := range q.heap {
		if q.heap[i].arrival < q.heap[oldest].arrival {
			oldest = i
		}
	}
	q.heap[oldest].usage = math.MinInt64
	q.raise(oldest)
}

// raise moves a waiter up to its place in the heap. container/heap would allocate for each element.
func (q *Queue[T]) raise(i int) {
	for ; i > 0 && q.heap[i].precedes(&q.heap[(i-1)/2]); i = (i - 1) / 2 {
		q.heap[i], q.heap[(i-1)/2] = q.heap[(i-1)/2], q.heap[i]
	}
}

// Pop removes the client whose turn it is. The queue must not be empty.
func (q *Queue[T]) Pop() T {
	first := q.heap[0]
	q.clock = max(q.clock, first.usage)
	last := len(q.heap) - 1
	q.heap[0] = q.heap[last]
	q.heap[last] = waiter[T]{}
	q.heap = q.heap[:last]

	for i, child := 0, 1; child < last; i, child = child, 2*child+1 {
		if child+1 < last && q.heap[child+1].precedes(&q.heap[child]) {
			child++
		}
		if !q.heap[child].precedes(&q.heap[i]) {
			break
		}
		q.heap[i], q.heap[child] = q.heap[child], q.heap[i]
	}
	return first.client
}
