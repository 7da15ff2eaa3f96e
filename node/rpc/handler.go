package rpc

import (
	"context"
	"errors"
	"sync"

	"millrace/netio/peer"
	"millrace/node/work"
)

// Handle serves a method on loops. loopFor picks the loop for a request, or returns nil if the node cannot serve it now; it may
// run on any goroutine and must not modify the request. serve runs on that loop and must call reply there exactly once,
// immediately or later. repeated is true if an earlier attempt may have been served.
func (m Method[Q, R]) Handle(e *Endpoint, loopFor func(*Q) work.Loop, serve func(request Q, repeated bool, reply func(R, error))) {
	e.handlers.Store(m.Name, &handlerOf[Q, R]{m.Sync, loopFor, serve})
}

// Serve serves a method that may block, each call on its own goroutine and in no particular order.
func (m Method[Q, R]) Serve(e *Endpoint, serve func(context.Context, Q) (R, error)) {
	m.Handle(e, func(*Q) work.Loop { return inline{} }, func(request Q, _ bool, reply func(R, error)) {
		started := e.spawn(func() {
			ctx, cancel := context.WithTimeout(e.ctx, e.o.Timeout)
			defer cancel()
			reply(serve(ctx, request))
		})
		if !started {
			reply(*new(R), errNotServed)
		}
	})
}

// inline is the loop of a handler that only starts a goroutine.
type inline struct{}

func (inline) Post(task func())  { task() }
func (inline) Later(task func()) { task() }

// handler is a handlerOf with its type parameters erased.
type handler interface {
	// receive reads a request and dispatches it. An error closes the link.
	receive(e *Endpoint, h Header, body Body, out *outbox) error
}

type handlerOf[Q, R any] struct {
	sync    Sync
	loopFor func(*Q) work.Loop
	serve   func(Q, bool, func(R, error))
}

func (m *handlerOf[Q, R]) receive(e *Endpoint, h Header, body Body, out *outbox) error {
	request := new(Q)
	if err := body(request); err != nil {
		return err
	}
	switch loop := m.loopFor(request); {
	case loop == nil:
		out.put(refusal(h.ID, errNotServed), nil)
	case m.sync != SyncNone && e.o.Image().Version < h.Version:
		out.put(refusal(h.ID, errBehind), nil)
	default:
		id, repeated := h.ID, h.Repeated
		return e.arrivals.post(h.Link, loop, func() {
			m.serve(*request, repeated, func(response R, err error) {
				switch {
				case err != nil:
					out.put(refusal(id, err), nil)
				case m.sync == SyncBoth:
					out.put(Header{ID: id, Version: e.o.Image().Version}, &response)
				default:
					out.put(Header{ID: id}, &response)
				}
			})
		})
	}
	return nil
}

func refusal(id uint64, err error) Header {
	return Header{ID: id, Failed: true, Retry: errors.Is(err, ErrRetry), Error: err.Error()}
}

// serveLink runs on the link's own goroutine.
func (e *Endpoint) serveLink(c *peer.Conn) {
	out := newOutbox()
	receive := func(h Header, body Body) error {
		if m, ok := e.handlers.Load(h.Method); ok {
			return m.(handler).receive(e, h, body, out)
		}
		out.put(refusal(h.ID, errNotServed), nil)
		return body(nil)
	}
	// Only the callee can see that a request is still arriving, so it sends keepalives to the caller.
	_ = exchange(e.ctx, c, out, receive, out.keepAlive) // the caller sees the link close
}

var errSuperseded = errors.New("the sender has opened a later link")

// arrivals keeps a request that was delayed on an abandoned link from undoing what its sender has done since.
type arrivals struct {
	mu     sync.Mutex
	newest map[int32]LinkID // by node
}

// post passes a request to its loop, unless a request has already arrived on a newer link of the same sender.
func (a *arrivals) post(id LinkID, loop work.Loop, serve func()) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	sender := id.From.Node
	switch newest := a.newest[sender]; {
	case id == newest:
	case id.From.Epoch < newest.From.Epoch, id.From == newest.From && id.Serial < newest.Serial:
		return errSuperseded
	case a.newest == nil:
		a.newest = map[int32]LinkID{sender: id}
	default:
		a.newest[sender] = id
	}
	loop.Post(serve)
	return nil
}
