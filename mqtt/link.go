package mqtt

import (
	"bufio"
	"context"
	"encoding/gob"
	"sync"
	"time"

	"millrace/meta/cluster"
	"millrace/netio/peer"
)

// link carries one loop's calls to another node. Each direction is a gob stream, so releases can add fields.
type link struct {
	loop    *loop
	id      linkID
	node    int32
	outbox  *outbox
	cancel  context.CancelFunc
	lastID  uint64
	pending map[uint64]func(*response)
	heard   time.Time // of the last response, or since when one is expected
}

// linkID orders the links that a loop opens.
type linkID struct {
	From   address
	Serial uint64
}

func (l *loop) link(nodeID int32) *link {
	if k := l.links[nodeID]; k != nil {
		return k
	}
	ctx, cancel := context.WithCancel(l.server.ctx)
	l.linksOpened++
	k := &link{loop: l, id: linkID{l.self, l.linksOpened}, node: nodeID, outbox: newOutbox(), cancel: cancel, pending: map[uint64]func(*response){}}
	l.links[nodeID] = k
	l.server.running.Go(func() {
		if c, err := l.node.DialPeer(ctx, nodeID, peer.MQTT); err == nil {
			exchange(ctx, c, k.outbox, func(r *response) { l.post(func() { k.receive(r) }) })
		}
		l.post(k.close)
	})
	return k
}

func (k *link) send(q *request, done func(*response)) {
	if len(k.pending) == 0 {
		k.heard = k.loop.now
	}
	k.lastID++
	q.Link, q.ID, k.pending[k.lastID] = k.id, k.lastID, done
	k.outbox.put(q)
}

func (k *link) receive(r *response) {
	if done := k.pending[r.ID]; done != nil {
		delete(k.pending, r.ID)
		k.heard = k.loop.now
		done(r)
	}
}

func (k *link) close() {
	if k.loop.links[k.node] != k {
		return
	}
	delete(k.loop.links, k.node)
	k.cancel()
	for _, done := range k.pending {
		k.loop.later(func() { done(&response{Status: statusRetry}) })
	}
	k.pending = nil
}

func (l *loop) sweepLinks() {
	for _, k := range l.links {
		if !l.image.Live(k.node) || len(k.pending) > 0 && l.now.Sub(k.heard) > callTimeout {
			k.close()
		}
	}
	// A leader without MQTT listeners starts its coordinator when it is first dialed.
	if l.sessions != nil {
		if _, p := l.image.Partition(l.sessions.id); p.Leader != cluster.NoLeader && p.Leader != l.node.ID {
			l.link(p.Leader)
		}
	}
}

// serveLink runs on the link's own goroutine.
func (s *Server) serveLink(c *peer.Conn) {
	if s.start() != nil {
		return
	}
	out := newOutbox()
	exchange(s.ctx, c, out, func(q *request) {
		l := s.loopFor(q)
		l.post(func() {
			if l.superseded(q.Link) {
				return // its sender has closed the link
			}
			l.serve(q, func(r *response) {
				if r.ID = q.ID; q.Op > opEvict {
					r.Version = l.image.Version
				}
				out.put(r)
			})
		})
	})
}

// exchange sends and receives until the link fails or ctx ends.
func exchange[T any](ctx context.Context, c *peer.Conn, out *outbox, receive func(*T)) {
	var sender sync.WaitGroup
	defer sender.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { c.Close() })
	sender.Go(func() {
		defer cancel()
		out.run(ctx, bufio.NewWriterSize(&stream{conn: c}, 32<<10))
	})
	for decoder := gob.NewDecoder(&stream{conn: c}); ; {
		v := new(T)
		if decoder.Decode(v) != nil {
			return
		}
		receive(v)
	}
}

// outbox lets loops send without blocking. It is bounded by the calls in flight: a few per connection and partition.
type outbox struct {
	filled chan struct{}
	mu     sync.Mutex
	items  []any
}

func newOutbox() *outbox { return &outbox{filled: make(chan struct{}, 1)} }

func (o *outbox) put(v any) {
	o.mu.Lock()
	o.items = append(o.items, v)
	o.mu.Unlock()
	select {
	case o.filled <- struct{}{}:
	default:
	}
}

func (o *outbox) run(ctx context.Context, w *bufio.Writer) {
	for encoder := gob.NewEncoder(w); w.Flush() == nil; {
		select {
		case <-o.filled:
		case <-ctx.Done():
			return
		}
		o.mu.Lock()
		items := o.items
		o.items = nil
		o.mu.Unlock()
		for _, v := range items {
			if encoder.Encode(v) != nil {
				return
			}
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
	if len(s.rest) == 0 {
		s.frame, err = s.conn.Receive(s.frame)
		s.rest = s.frame
	}
	n = copy(b, s.rest)
	s.rest = s.rest[n:]
	return n, err
}
