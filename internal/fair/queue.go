package fair

import "container/heap"

// Queue orders waiting clients by one rule: the client that has lately been served least goes first, but those who overtake get no
// more than those who are served in their order of arrival.
//
// So a client waits at most twice as long as in a plain queue, whoever comes after it, plus Turn and one other client's turn. Clients
// that always have work get about equal shares, and one that asks for less than its share goes ahead of them. A Queue is not safe for
// concurrent use, and allocates only while it grows.
type Queue[T any] struct {
	// Turn is about what a client is served at once.
	Turn int64

	// clock is the usage of a client that always gets its share. It advances with all service, so newcomers cannot stop it.
	clock int64
	// overtaken is what was served out of order, less what was served in order since.
	overtaken int64
	// overtakes is whether the last client of Pop was not the one that had waited longest.
	overtakes bool
	charged   *Usage // last

	byUsage        waiters[T]
	oldest, newest *waiter[T]
	free           *waiter[T]
	arrived        uint64
}

// Usage is what one client has been served by one Queue. The zero value is that of a newcomer.
type Usage struct {
	billed int64 // on the queue's clock, when the client last began to wait
	since  int64 // served since then
}

// Len returns the number of waiting clients.
func (q *Queue[T]) Len() int { return len(q.byUsage) }

// Charge counts what a client was served, in its turn or not.
func (q *Queue[T]) Charge(u *Usage, served int) {
	// What a client gets while nobody waits is not held against it. It only tells how much the client takes at once.
	switch {
	case q.Len() > 0:
		u.since += int64(served)
	case q.charged == u:
		u.since = min(u.since+int64(served), q.Turn)
	default:
		u.since = min(int64(served), q.Turn)
	}
	q.charged = u
	q.clock += int64(served / (q.Len() + 1))
}

// EndTurn counts what the last client of Pop was served in its turn.
func (q *Queue[T]) EndTurn(served int) {
	if q.overtakes {
		q.overtaken += int64(served)
	} else {
		q.overtaken = max(q.overtaken-int64(served), 0)
	}
}

// Push adds a client. Its last turn is billed only now, as an estimate of the next: after a pause, a client that takes much at once still
// ranks behind one that takes little. A newcomer is taken to need a whole turn.
func (q *Queue[T]) Push(client T, u *Usage) {
	if *u == (Usage{}) {
		u.since = q.Turn
	}
	u.billed = max(u.billed, q.clock) + u.since
	u.since = 0

	w := q.free
	if w == nil {
		w = new(waiter[T])
	}
	q.free = w.newer
	q.arrived++
	*w = waiter[T]{client: client, usage: u.billed, arrival: q.arrived, older: q.newest}

	if q.newest == nil {
		q.oldest = w
	} else {
		q.newest.newer = w
	}
	q.newest = w
	heap.Push(&q.byUsage, w)
}

// Pop removes the client whose turn it is. The queue must not be empty, and EndTurn must follow.
func (q *Queue[T]) Pop() T {
	w := q.byUsage[0]
	q.clock = max(q.clock, w.usage-q.Turn) // Clients that take less than their share would leave the clock behind.
	if q.overtaken > q.Turn {
		w = q.oldest
	}
	q.overtakes = w != q.oldest

	heap.Remove(&q.byUsage, w.index)
	if w.older == nil {
		q.oldest = w.newer
	} else {
		w.older.newer = w.newer
	}
	if w.newer == nil {
		q.newest = w.older
	} else {
		w.newer.older = w.older
	}

	client := w.client
	*w = waiter[T]{newer: q.free}
	q.free = w
	return client
}

// waiter is in the heap of its queue, and in its list by arrival.
type waiter[T any] struct {
	client       T
	usage        int64
	arrival      uint64
	index        int
	older, newer *waiter[T]
}

// waiters implements heap.Interface, with the least usage first.
type waiters[T any] []*waiter[T]

func (h waiters[T]) Len() int { return len(h) }

func (h waiters[T]) Less(i, j int) bool {
	return h[i].usage < h[j].usage || (h[i].usage == h[j].usage && h[i].arrival < h[j].arrival)
}

func (h waiters[T]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *waiters[T]) Push(w any) {
	w.(*waiter[T]).index = len(*h)
	*h = append(*h, w.(*waiter[T]))
}

func (h *waiters[T]) Pop() any {
	last := len(*h) - 1
	w := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return w
}
