// Package transfer turns the timeouts of a network client into idle timeouts, so that a slow link does not cause failures. A
// timeout runs from the last progress of a transfer, or from the end of a pause that the server requested.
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

// Note records that a transfer has made progress.
func (m *Meter) Note() { m.Pause(0) }

// Pause counts the next d as progress, because the server has told the client to wait.
func (m *Meter) Pause(d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if until := time.Now().Add(d); until.After(m.last) {
		m.last = until
	}
}

// Idle returns the time since began or since the last progress, whichever is later.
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

// idleContext is a context that can end with context.DeadlineExceeded on demand. Standard contexts report context.Canceled
// whenever they are cancelled explicitly.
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
