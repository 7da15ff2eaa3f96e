package datadir

import (
	"sync"
	"time"
)

// chorePatience is how long callers wait for work on a further directory, whose disk may hang while the others go on.
const chorePatience = time.Second

// chore is a piece of work that can be repeated, and that runs in at most one goroutine.
type chore struct {
	mu      sync.Mutex
	next    func()        // what to run once the present run has ended
	done    chan struct{} // closed when the goroutine ends; nil while there is none
	overdue time.Time
}

// start has work run after this call, unless a later call replaces it first. The goroutine belongs to owner.
func (c *chore) start(owner *sync.WaitGroup, work func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.next = work
	if c.done != nil {
		return
	}

	c.done = make(chan struct{})
	c.overdue = time.Now().Add(chorePatience)
	owner.Go(func() {
		for work := c.take(); work != nil; work = c.take() {
			work()
		}
	})
}

// take returns the next work, or nil if the goroutine must end.
func (c *chore) take() func() {
	c.mu.Lock()
	defer c.mu.Unlock()
	work := c.next
	c.next = nil
	if work == nil {
		close(c.done)
		c.done = nil
	}
	return work
}

// await waits until the work is done or overdue. A disk that hangs therefore costs one wait, however often it is asked.
func (c *chore) await() {
	c.mu.Lock()
	done, overdue := c.done, c.overdue
	c.mu.Unlock()
	if done == nil {
		return
	}

	select {
	case <-done:
	case <-time.After(time.Until(overdue)):
	}
}
