package rpc

import (
	"context"
	"errors"
	"time"

	"millrace/node/work"
)

// The bounds of the pause between two attempts.
const (
	PauseMin = 2 * time.Millisecond
	PauseMax = 200 * time.Millisecond
)

// catchUpPause is how often a caller looks whether its cluster state has reached that of a response.
const catchUpPause = 10 * time.Millisecond

// Backoff returns the pause that follows one of the given length; 0 stands for none so far.
func Backoff(pause time.Duration) time.Duration { return min(max(2*pause, PauseMin), PauseMax) }

// Sync says how the two nodes' versions of the cluster state are ordered by a call.
type Sync uint8

// The orders.
const (
	SyncNone   Sync = iota
	SyncCallee      // the callee answers ErrRetry until it knows all that the caller knew
	SyncBoth        // and the caller gets the response only once it knows all that the callee knew
)

// Method is a call with request Q and response R.
type Method[Q, R any] struct {
	Name string // part of the protocol
	Sync Sync
}

// Call sends a request once. It must be called on the loop, where done runs once, and not before Call has returned. A
// handler's error arrives as its text, and matches ErrRetry if it did.
func (m Method[Q, R]) Call(e *Endpoint, loop work.Loop, to Target, request Q, done func(R, error)) {
	loop.Later((&call[Q, R]{method: m, endpoint: e, loop: loop, to: to, request: request, done: done}).attempt)
}

// Ask is Call, repeated while it fails with ErrRetry. Once *cancelled is true, ErrGone takes the place of the next
// repeat. cancelled belongs to the loop, and may be nil.
func (m Method[Q, R]) Ask(e *Endpoint, loop work.Loop, to Target, request Q, cancelled *bool, done func(R, error)) {
	loop.Later((&call[Q, R]{method: m, endpoint: e, loop: loop, to: to, request: request, done: done, retries: true, cancelled: cancelled}).attempt)
}

// Await is Ask for a goroutine: it blocks until the call has a result or ctx ends.
func (m Method[Q, R]) Await(ctx context.Context, e *Endpoint, to Target, request Q) (R, error) {
	return (&call[Q, R]{method: m, endpoint: e, to: to, request: request, retries: true}).await(ctx)
}

// call belongs to its loop.
type call[Q, R any] struct {
	method    Method[Q, R]
	endpoint  *Endpoint
	loop      work.Loop
	to        Target
	request   Q
	done      func(R, error)
	retries   bool
	cancelled *bool
	pause     time.Duration // before this attempt
}

func (c *call[Q, R]) attempt() {
	e, repeated := c.endpoint, c.pause > 0
	if repeated && c.cancelled != nil && *c.cancelled || e.ctx.Err() != nil {
		c.fail(ErrGone)
		return
	}
	nodeID, err := c.to()
	switch {
	case err != nil:
	case nodeID == e.o.NodeID:
		err = c.serveHere(repeated)
	default:
		err = e.send(nodeID, Header{Method: c.method.Name, Version: e.o.Image().Version, Repeated: repeated}, &c.request, c)
	}
	if err != nil {
		c.fail(err)
	}
}

func (c *call[Q, R]) serveHere(repeated bool) error {
	found, _ := c.endpoint.handlers.Load(c.method.Name)
	h, ok := found.(*handlerOf[Q, R])
	if !ok {
		return errNotServed
	}
	switch server := h.loopFor(&c.request); server {
	case nil:
		return errNotServed
	case c.loop:
		h.serve(c.request, repeated, func(r R, err error) { c.loop.Later(func() { c.finish(r, err) }) })
	default:
		server.Post(func() {
			h.serve(c.request, repeated, func(r R, err error) { c.loop.Post(func() { c.finish(r, err) }) })
		})
	}
	return nil
}

// newResponse implements pending.
func (c *call[Q, R]) newResponse() any { return new(R) }

// complete implements pending.
func (c *call[Q, R]) complete(response any, version uint64, err error) {
	c.loop.Post(func() {
		if err != nil {
			c.fail(err)
		} else {
			c.catchUp(response.(*R), version)
		}
	})
}

func (c *call[Q, R]) catchUp(response *R, version uint64) {
	if c.method.Sync == SyncBoth && c.endpoint.o.Image().Version < version {
		work.After(c.loop, catchUpPause, func() { c.catchUp(response, version) })
	} else {
		c.finish(*response, nil)
	}
}

func (c *call[Q, R]) fail(err error) { c.finish(*new(R), err) }

func (c *call[Q, R]) finish(response R, err error) {
	if c.retries && errors.Is(err, ErrRetry) {
		c.pause = Backoff(c.pause)
		work.After(c.loop, c.pause, c.attempt)
	} else {
		c.done(response, err)
	}
}

// await makes the calling goroutine the call's loop.
func (c *call[Q, R]) await(ctx context.Context) (response R, err error) {
	tasks, over := make(waiter, 1), false
	c.loop, c.done = tasks, func(r R, e error) { response, err, over = r, e, true }
	for c.attempt(); !over; {
		select {
		case task := <-tasks:
			task()
		case <-ctx.Done():
			return response, ctx.Err()
		}
	}
	return response, err
}

// waiter is the loop of one call, which has at most one task at a time.
type waiter chan func()

func (w waiter) Post(task func())  { w <- task }
func (w waiter) Later(task func()) { w <- task }
