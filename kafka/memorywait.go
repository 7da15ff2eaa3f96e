package kafka

import (
	"math"
	"slices"
)

// A request for which the memory budget (queued.max.request.bytes) has no room is not refused. It waits on its loop, without a worker, and
// goes on once its bytes fit or it has the overdraft.
//
// Invariants:
//   - One request at a time has the overdraft, and may exceed the budget until it is answered or releases its frame.
//   - The overdraft goes to the oldest waiter of all loops. Waiters hold their frames, and would otherwise wait for each other. So any
//     request that fits may pass them, and none starves.
//   - A request never waits for memory while it has the overdraft.

// onlyOverdraft is the size to wait for if a request cannot tell what it needs.
const onlyOverdraft = math.MaxInt64

// memoryWaiter is a request that waits for memory.
type memoryWaiter struct {
	e      *exchange
	bytes  int64
	ticket int64 // Its place among the waiters of all loops.
	resume func()
}

// awaitMemory calls resume later on the loop, when either bytes are charged to e or e.overdrawn is set.
func (l *loop) awaitMemory(e *exchange, bytes int64, resume func()) {
	e.endOverdraft()
	l.waiting = append(l.waiting, memoryWaiter{e: e, bytes: bytes, ticket: l.server.waitTickets.Add(1), resume: resume})
	if len(l.waiting) == 1 {
		l.oldestWait.Store(l.waiting[0].ticket)
		l.net.Post(loopTask(l.retryWaiting))
	}
	l.armTimer()
}

// retryWaiting resumes the waiters that can go on.
func (l *loop) retryWaiting() {
	s := l.server
	var granted []memoryWaiter
	tooMuch := int64(onlyOverdraft)
	l.waiting = slices.DeleteFunc(l.waiting, func(w memoryWaiter) bool {
		if w.bytes >= tooMuch || !w.e.Charge(w.bytes) {
			tooMuch = min(tooMuch, w.bytes)
			w.e.overdrawn = w.ticket == l.oldestWait.Load() && s.loopOfOldest() == l && s.overdrawn.CompareAndSwap(false, true)
			if !w.e.overdrawn {
				return false
			}
		}
		granted = append(granted, w)
		return true
	})

	if len(l.waiting) == 0 {
		l.waiting = nil
		l.oldestWait.Store(0)
	} else {
		l.oldestWait.Store(l.waiting[0].ticket)
	}
	for _, w := range granted {
		w.resume()
	}
}

// loopOfOldest returns the loop of the request that has waited longest for memory, or nil. Any goroutine may call it.
func (s *Server) loopOfOldest() (oldest *loop) {
	least := int64(math.MaxInt64)
	for _, l := range s.loops {
		if ticket := l.oldestWait.Load(); ticket != 0 && ticket < least {
			oldest, least = l, ticket
		}
	}
	return oldest
}

// endOverdraft passes the overdraft on, if e has it.
func (e *exchange) endOverdraft() {
	if !e.overdrawn {
		return
	}
	s := e.conn.loop.server
	e.overdrawn = false
	s.overdrawn.Store(false)
	if l := s.loopOfOldest(); l != nil {
		l.net.Post(loopTask(l.retryWaiting))
	}
}
