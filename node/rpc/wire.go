package rpc

import (
	"bufio"
	"context"
	"encoding/gob"
	"sync"
	"time"

	"millrace/netio/peer"
)

const (
	writeBufferBytes = 32 << 10
	// arrivingInterval is how often a message that is slow to arrive is reported as progress.
	arrivingInterval = 100 * time.Millisecond
)

// Sender identifies the process that opened a link: a node and its broker epoch.
type Sender struct {
	Node  int32
	Epoch int64
}

// LinkID orders the links of a sender.
type LinkID struct {
	From   Sender
	Serial uint64
}

// Header precedes each request and response.
type Header struct {
	ID      uint64 // Identifies the call within its link.
	Version uint64 // Version of the sender's cluster state. 0 in a response that the caller need not catch up with.

	// Set in requests.
	Link     LinkID
	Method   string
	Repeated bool

	// Set in responses. A failed response has no body.
	Failed, Retry bool
	Error         string
}

// Body decodes the request or response that follows a header into a pointer. If into is nil, it skips the body.
type Body func(into any) error

// exchange sends and receives until the link fails or ctx ends, and returns the first error. It calls arriving periodically
// while a message is only partly received.
func exchange(ctx context.Context, c *peer.Conn, out *outbox, receive func(Header, Body) error, arriving func()) error {
	var sender sync.WaitGroup
	defer sender.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	context.AfterFunc(ctx, func() { c.Close() })
	sender.Go(func() { cancel(out.run(ctx, c)) })
	var since time.Time // when the current message began to arrive, or arriving was last called
	c.OnBytes(func() {
		if since.IsZero() {
			since = time.Now()
		} else if time.Since(since) >= arrivingInterval {
			since = time.Now()
			arriving()
		}
	})
	for in := gob.NewDecoder(&stream{conn: c}); ; {
		var h Header
		err := in.Decode(&h)
		if err == nil {
			err = receive(h, in.Decode)
		}
		if err != nil {
			cancel(err)
			return context.Cause(ctx)
		}
		since = time.Time{}
	}
}

// outbox queues messages so that loops can send without blocking. Its size is limited by the number of calls in flight, which
// the callers limit.
type outbox struct {
	filled chan struct{}
	alive  chan struct{} // a keepalive is due

	mu       sync.Mutex
	messages []message
}

type message struct {
	header Header
	body   any
}

// write sends the header and the body as two values of the link's gob stream.
func (m *message) write(out *gob.Encoder) error {
	if err := out.Encode(&m.header); err != nil || m.header.Failed {
		return err
	}
	return out.Encode(m.body)
}

func newOutbox() *outbox {
	return &outbox{filled: make(chan struct{}, 1), alive: make(chan struct{}, 1)}
}

// keepAlive sends an empty frame, which adds nothing to the gob stream.
func (o *outbox) keepAlive() {
	select {
	case o.alive <- struct{}{}:
	default:
	}
}

func (o *outbox) put(h Header, body any) {
	o.mu.Lock()
	o.messages = append(o.messages, message{h, body})
	o.mu.Unlock()
	select {
	case o.filled <- struct{}{}:
	default:
	}
}

// run writes the queued messages, flushing once per batch, until a write fails or ctx ends.
func (o *outbox) run(ctx context.Context, c *peer.Conn) error {
	var batch []message
	w := bufio.NewWriterSize(&stream{conn: c}, writeBufferBytes)
	for out := gob.NewEncoder(w); ; clear(batch) {
		select {
		case <-o.filled:
		case <-o.alive:
			if err := c.Send(); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
		o.mu.Lock()
		batch, o.messages = o.messages, batch[:0]
		o.mu.Unlock()
		for i := range batch {
			if err := batch[i].write(out); err != nil {
				return err
			}
		}
		if err := w.Flush(); err != nil {
			return err
		}
	}
}

// stream adapts the frames of a link to a byte stream.
type stream struct {
	conn        *peer.Conn
	frame, rest []byte
}

func (s *stream) Write(b []byte) (int, error) { return len(b), s.conn.Send(b) }

func (s *stream) Read(b []byte) (n int, err error) {
	for len(s.rest) == 0 && err == nil {
		s.frame, err = s.conn.Receive(s.frame)
		s.rest = s.frame
	}
	n = copy(b, s.rest)
	s.rest = s.rest[n:]
	return n, err
}
