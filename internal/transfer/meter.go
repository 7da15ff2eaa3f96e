// Package transfer makes the timeouts of a network client measure progress, so that a slow link is only slow. A timeout then runs
// from the last moment at which a transfer moved, or from the end of a pause that the server has asked for.
package transfer

import (
	"context"
	"sync"
	"time"
)

// Meter remembers when a client last made progress. The zero value is ready, and it is safe for concurrent use.
type Meter struct {
	mu   sync.Mutex
	last time.Time // in the future during a pause
}

// Note records that a transfer has moved.
func (m *Meter) Note() { m.Pause(0) }

// Pause counts the coming time as progress, because the server has said that the client is to wait.
func (m *Meter) Pause(d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if until := time.Now().Add(d); until.After(m.last) {
		m.last = until
	}
}

// Idle returns how much of the time since began has passed after the last progress.
func (m *Meter) Idle(began time.Time) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return max(min(time.Since(began), time.Since(m.last)), 0)
}

// WithTimeout returns a context that ends with context.DeadlineExceeded once there has been no progress for the timeout.
func (m *Meter) WithTimeout(parent context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	parent, cancel := context.WithCancel(parent)
	ctx := &idleContext{Context: parent, done: make(chan struct{})}
	began := time.Now()
	go func() {
		defer close(ctx.done)
		for left := timeout; left > 0; left = timeout - m.Idle(began) {
			select {
			case <-time.After(left):
			case <-parent.Done():
				ctx.err = parent.Err()
				return
			}
		}
		ctx.err = context.DeadlineExceeded
	}()
	return ctx, cancel
}

// idleContext exists because the contexts of the standard library can only report context.Canceled when they are ended by hand.
type idleContext struct {
	context.Context
	done chan struct{}
	err  error // valid once done is closed
}

// Done implements context.Context.
func (c *idleContext) Done() <-chan struct{} { return c.done }

// Err implements context.Context.
func (c *idleContext) Err() error {
	select {
	case <-c.done:
		return c.err
	default:
		return nil
	}
}
