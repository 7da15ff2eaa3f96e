package rpc

import (
	"context"
	"errors"
	"time"

	"millrace/node/work"
)

// PauseMin and PauseMax limit the backoff between two attempts.
const (
	PauseMin = 2 * time.Millisecond
	PauseMax = 200 * time.Millisecond
)

// catchUpPause is how often a caller checks whether its cluster state has reached the version in a response.
const catchUpPause = 10 * time.Millisecond

// Backoff returns the next pause, given the previous one. Pass 0 for the first.
func Backoff(pause time.Duration) time.Duration { return min(max(2*pause, PauseMin), PauseMax) }

// Sync selects what a call guarantees about the two nodes' versions of the cluster state.
type Sync uint8

// The guarantees, from weakest to strongest.
const (
	SyncNone   Sync = iota
	SyncCallee      // The callee answers ErrRetry until its state is as new as the caller's.
	SyncBoth        // In addition, the response is held until the caller's state is as new as the callee's.
)

// Method is a call with request Q and response R.
type Method[Q, R any] struct {
	Name string // part of the protocol
	Sync Sync
}

// Call sends a request once. It must be called on loop. done runs exactly once on that loop, after Call has returned. Only the
// text of a handler's error is transmitted, and whether it matches ErrRetry.
func (m Method[Q, R]) Call(e *Endpoint, loop work.Loop, to Target, request Q, done func(R, error)) {
	loop.Later((&call[Q, R]{method: m, endpoint: e, loop: loop, to: to, request: request, done: done}).attempt)
}

// Ask is like Call, but retries while the call fails with ErrRetry. Once *cancelled is true, the call fails with ErrGone
// instead of being retried. cancelled may be nil, and must be accessed only on the loop.
func (m Method[Q, R]) Ask(e *Endpoint, loop work.Loop, to Target, request Q, cancelled *bool, done func(R, error)) {
	c := &call[Q, R]{method: m, endpoint: e, loop: loop, to: to, request: request, done: done, retries: true, cancelled: cancelled}
	loop.Later(c.attempt)
}

// Await is Ask for a goroutine: it blocks until the call has a result or ctx ends.
func (m Method[Q, R]) Await(ctx context.Context, e *Endpoint, to Target, request Q) (R, error) {
	return (&call[Q, R]{method: m, endpoint: e, to: to, request: request, retries: true}).await(ctx)
}

// Try is like Await, but sends the request only once.
func (m Method[Q, R]) Try(ctx context.Context, e *Endpoint, to Target, request Q) (R, error) {
	return (&call[Q, R]{method: m, endpoint: e, to: to, request: request}).await(ctx)
}

// call is the state of one call across its attempts. Only its loop accesses it.
type call[Q, R any] struct {
	method    Method[Q, R]
	endpoint  *Endpoint
	loop      work.Loop
	to        Target
	request   Q
	done      func(R, error)
	retries   bool
	cancelled *bool
	pause     time.Duration // The backoff that preceded this attempt.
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

// await runs the call with the calling goroutine acting as its loop.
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

// waiter is the work.Loop of a single awaited call, which has at most one task queued at a time.
type waiter chan func()

func (w waiter) Post(task func())  { w <- task }
func (w waiter) Later(task func()) { w <- task }
