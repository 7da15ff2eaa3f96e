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

// Sender names the opener of links in one run of a node.
type Sender struct {
	Node  int32
	Epoch int64
	Loop  int // 0, unless the release is one that has links for each event loop
}

// LinkID orders the links of a sender.
type LinkID struct {
	From   Sender
	Serial uint64
}

// Header precedes each request and response.
type Header struct {
	ID      uint64 // of the call on its link
	Version uint64 // of the sender's cluster state; 0 in a response that need not be waited for

	// Of a request.
	Link     LinkID
	Method   string
	Repeated bool

	// Of a response. One that has failed has no body.
	Failed, Retry bool
	Error         string
}

// Body decodes the request or response that follows a header into a pointer. With nil it skips it.
type Body func(into any) error

// Codec is the form of calls in the two gob streams of a link. Bodies are pointers to a method's types.
type Codec interface {
	Carries(method string) bool
	WriteRequest(out *gob.Encoder, h Header, body any) error
	WriteResponse(out *gob.Encoder, h Header, body any) error
	ReadRequest(in *gob.Decoder) (Header, Body, error)
	ReadResponse(in *gob.Decoder) (Header, Body, error)
}

// native sends header and body as two values.
type native struct{}

func (native) Carries(string) bool { return true }

func (native) WriteRequest(out *gob.Encoder, h Header, body any) error {
	if err := out.Encode(&h); err != nil || h.Failed {
		return err
	}
	return out.Encode(body)
}

func (native) ReadRequest(in *gob.Decoder) (h Header, _ Body, err error) {
	err = in.Decode(&h)
	return h, in.Decode, err
}

func (n native) WriteResponse(out *gob.Encoder, h Header, body any) error {
	return n.WriteRequest(out, h, body)
}

func (n native) ReadResponse(in *gob.Decoder) (Header, Body, error) { return n.ReadRequest(in) }

type (
	writeFunc func(*gob.Encoder, Header, any) error
	readFunc  func(*gob.Decoder) (Header, Body, error)
)

// exchange sends and receives until the link fails or ctx ends, and returns the first cause. It calls arriving now and then while
// bytes come in and complete no message.
func exchange(ctx context.Context, c *peer.Conn, out *outbox, write writeFunc, read readFunc, receive func(Header, Body) error,
	arriving func()) error {
	var sender sync.WaitGroup
	defer sender.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	context.AfterFunc(ctx, func() { c.Close() })
	sender.Go(func() { cancel(out.run(ctx, c, write)) })
	var since time.Time // of the present message's first bytes, or of the last report on it
	c.OnBytes(func() {
		if since.IsZero() {
			since = time.Now()
		} else if time.Since(since) >= arrivingInterval {
			since = time.Now()
			arriving()
		}
	})
	for in := gob.NewDecoder(&stream{conn: c}); ; {
		h, body, err := read(in)
		if err == nil {
			err = receive(h, body)
		}
		if err != nil {
			cancel(err)
			return context.Cause(ctx)
		}
		since = time.Time{}
	}
}

// outbox lets loops send without blocking. It is bounded by the calls in flight, which their callers bound.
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

func newOutbox() *outbox {
	return &outbox{filled: make(chan struct{}, 1), alive: make(chan struct{}, 1)}
}

// keepAlive sends an empty frame, which adds nothing to the gob stream and so suits every release.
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

// run writes all that has gathered with one flush, until that fails or ctx ends.
func (o *outbox) run(ctx context.Context, c *peer.Conn, write writeFunc) error {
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
		for _, m := range batch {
			if err := write(out, m.header, m.body); err != nil {
				return err
			}
		}
		if err := w.Flush(); err != nil {
			return err
		}
	}
}

// stream presents the frames of a link as bytes.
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
