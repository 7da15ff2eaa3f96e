package work

import (
	"sync"
	"time"

	"millrace/internal/fifo"
)

// Loop runs tasks one at a time, in the order in which they were posted. It is a protocol's event loop, or a Serial. State that
// only one loop accesses needs no lock. Tasks must not block.
type Loop interface {
	// Post runs task in a later iteration. Any goroutine may call it, and it does not block.
	Post(task func())
	// Later runs task at the end of the current iteration. Only the loop may call it.
	Later(task func())
}

// After runs task on the loop after a delay. Any goroutine may call it.
func After(l Loop, delay time.Duration, task func()) { time.AfterFunc(delay, func() { l.Post(task) }) }

// Serial is a Loop without sockets, on a goroutine of its own.
type Serial struct {
	later fifo.Queue[func()]
	wake  chan struct{}
	ended chan struct{}

	mu     sync.Mutex
	posted []func()
	closed bool
}

// NewSerial starts a loop that runs until Close.
func NewSerial() *Serial {
	s := &Serial{wake: make(chan struct{}, 1), ended: make(chan struct{})}
	go s.run()
	return s
}

// Post implements Loop. After Close the task is dropped.
func (s *Serial) Post(task func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	s.posted = append(s.posted, task)
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Later implements Loop.
func (s *Serial) Later(task func()) { s.later.Push(task) }

func (s *Serial) run() {
	defer close(s.ended)
	var turn []func()
	for range s.wake {
		s.mu.Lock()
		turn, s.posted = s.posted, turn[:0]
		s.mu.Unlock()
		for _, task := range turn {
			task()
		}
		clear(turn)
		for s.later.Len() > 0 {
			s.later.Take(0)()
		}
	}
}

// Close runs the tasks already posted and waits for the loop to exit. It is idempotent, and must not be called on the loop.
func (s *Serial) Close() {
	s.mu.Lock()
	if !s.closed {
		s.closed = true
		close(s.wake)
	}
	s.mu.Unlock()
	<-s.ended
}
