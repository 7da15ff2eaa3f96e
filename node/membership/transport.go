package membership

import (
	"cmp"
	"context"
	"errors"
	"io"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/internal/sleep"
	"millrace/meta"
	"millrace/netio/peer"
)

// A Raft or snapshot link is unidirectional. Its first frame is the sender's address. Each further frame is a piece of a
// message, followed by a byte that is 1 on the last piece. An empty frame asks the receiver to close the link.
const (
	pieceBytes      = 1 << 20
	messageBytesMax = math.MaxInt32

	// Beyond these limits, messages to a member are dropped.
	queueMessages = 4096
	queueBytes    = 16 << 20

	redialPause = 5 * time.Millisecond
	// redials is how many times a broken link is redialed, with exponential backoff, without waiting for a message to send.
	// Once is not enough, because a dying process may close its connections before its listener.
	redials = 7
)

// transport implements meta.Transport over peer links.
type transport struct {
	agent *Agent

	mu       sync.Mutex
	outboxes map[uint64]*outbox
	// learned holds the addresses that members have reported for themselves. They override those in the cluster state, which
	// can only be updated once Raft works.
	learned map[uint64]string
}

// outbox is the queue of messages for one member.
type outbox struct {
	to     uint64
	queue  chan []byte
	bytes  atomic.Int64
	cancel context.CancelFunc
}

func newTransport(a *Agent) *transport {
	return &transport{agent: a, outboxes: map[uint64]*outbox{}, learned: map[uint64]string{}}
}

// Send implements meta.Transport.
func (t *transport) Send(to uint64, message []byte) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.agent.serving.Load() || t.agent.lifetime.Err() != nil {
		return true // Dropped silently, like any message to or from a node that is down.
	}
	o := t.outboxes[to]
	if o == nil {
		ctx, cancel := context.WithCancel(t.agent.lifetime)
		o = &outbox{to: to, queue: make(chan []byte, queueMessages), cancel: cancel}
		t.outboxes[to] = o
		t.agent.running.Go(func() { t.run(ctx, o) })
	}
	if len(o.queue) == queueMessages || o.bytes.Load() > queueBytes {
		return false
	}
	o.bytes.Add(int64(len(message)))
	o.queue <- message
	return true
}

// SendSnapshot implements meta.Transport.
func (t *transport) SendSnapshot(to uint64, message io.WriterTo, done func(error)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.agent.lifetime.Err() != nil {
		return // the node is shutting down
	}
	t.agent.running.Go(func() {
		c, err := t.dial(t.agent.lifetime, to, peer.Snapshot)
		if err == nil {
			err = sendSnapshot(t.agent.lifetime, c, message)
		}
		done(err)
	})
}

// sendSnapshot returns only when the member has received the message, not when the kernel has buffered it. Otherwise Raft would
// send another snapshot over a slow link.
func sendSnapshot(ctx context.Context, c *peer.Conn, message io.WriterTo) error {
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	if _, err := message.WriteTo(pieceWriter{c}); err != nil {
		return err
	}
	if err := cmp.Or(c.Send([]byte{1}), c.Send()); err != nil {
		return err
	}
	if _, err := c.Receive(nil); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// pieceWriter sends pieces of a message, none of which is the last.
type pieceWriter struct{ c *peer.Conn }

// Write implements io.Writer.
func (w pieceWriter) Write(b []byte) (n int, err error) {
	for piece := range slices.Chunk(b, pieceBytes) {
		if err := w.c.Send(piece, []byte{0}); err != nil {
			return n, err
		}
		n += len(piece)
	}
	return n, nil
}

// run sends a member's messages, and reports when its process is gone.
func (t *transport) run(ctx context.Context, o *outbox) {
	var first []byte
	for failures := 0; ctx.Err() == nil; failures++ {
		if failures >= redials {
			first = o.next(ctx)
		}
		c, err := t.dial(ctx, o.to, peer.Raft)
		if err == nil {
			opened := time.Now()
			o.pump(ctx, c, first)
			first = nil
			if time.Since(opened) > pollInterval {
				failures = -1
				continue
			}
		}
		if errors.Is(err, peer.ErrRefused) || errors.Is(err, peer.ErrNotServed) || errors.Is(err, errOtherMember) {
			t.agent.Meta.MemberDown(ctx, o.to)
		}
		if failures >= redials || errors.Is(err, context.DeadlineExceeded) {
			for range len(o.queue) {
				o.next(ctx) // stale by now
			}
		}
		sleep.For(ctx, min(redialPause<<min(failures, redials), pollInterval))
	}
}

// next waits for the next queued message. It returns nil when ctx ends.
func (o *outbox) next(ctx context.Context) (message []byte) {
	select {
	case message = <-o.queue:
		o.bytes.Add(-int64(len(message)))
	case <-ctx.Done():
	}
	return message
}

// pump sends first, if there is one, and then the queue, until the link ends.
func (o *outbox) pump(ctx context.Context, c *peer.Conn, first []byte) {
	ctx, cancel := context.WithCancel(ctx)
	context.AfterFunc(ctx, func() { c.Close() }) // a send to a frozen member blocks
	var watching sync.WaitGroup
	watching.Go(func() {
		_, _ = c.Receive(nil) // the peer sends nothing, so this returns when the link closes
		cancel()
	})
	for message := first; sendMessage(c, message) == nil && ctx.Err() == nil; {
		message = o.next(ctx)
	}
	c.Close()
	watching.Wait()
}

var errOtherMember = errors.New("another member has its address")

func (t *transport) dial(ctx context.Context, to uint64, service peer.Service) (*peer.Conn, error) {
	if !t.agent.serving.Load() || t.address(to) == "" {
		return nil, errors.New("the member's address is not known")
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	c, err := t.agent.Network.Dial(ctx, t.address(to), service)
	if err != nil {
		return nil, err
	}
	if c.Remote().Member != to {
		c.Close()
		return nil, errOtherMember
	}
	return c, c.Send([]byte(t.agent.self.Address))
}

func sendMessage(c *peer.Conn, message []byte) error {
	for len(message) > 0 {
		piece, last := message[:min(len(message), pieceBytes)], byte(0)
		message = message[len(piece):]
		if len(message) == 0 {
			last = 1
		}
		if err := c.Send(piece, []byte{last}); err != nil {
			return err
		}
	}
	return nil
}

// receive serves an incoming link.
func (t *transport) receive(c *peer.Conn) {
	a, from := t.agent, c.Remote().Member
	frame, err := c.Receive(nil)
	if err != nil || !t.learn(from, string(frame)) {
		return
	}
	var message []byte
	for {
		frame, err = c.Receive(frame)
		if err != nil || len(frame) == 0 || len(frame) > messageBytesMax-len(message) {
			return
		}
		message = append(message, frame[:len(frame)-1]...)
		if frame[len(frame)-1] == 0 {
			continue
		}
		if err := a.Meta.Deliver(a.lifetime, from, message); errors.Is(err, meta.ErrFailed) {
			a.Network.Handle(peer.Raft, nil) // the others treat this member as down, and hold an election at once
			return
		} else if err != nil {
			if a.lifetime.Err() == nil {
				a.options.Logger.Warn("raft link closed", "node", c.Remote().NodeID, "err", err)
			}
			return
		}
		message = nil
	}
}

func (t *transport) address(member uint64) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	address := t.learned[member]
	for _, m := range t.agent.Meta.Members() {
		if m.ID == member {
			return cmp.Or(address, m.Address)
		}
	}
	return address
}

// learn records a member's address. It refuses a new address while another process still answers as that member at the old one.
func (t *transport) learn(member uint64, address string) bool {
	a := t.agent
	if old := t.address(member); old != "" && old != address {
		if r := a.ask(a.lifetime, old, question{}); r.id.ClusterID == a.Meta.ClusterID() && r.id.Member == member && r.Address == old {
			return false
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.learned[member] = address
	return true
}

// forget closes the links to former members, after a grace period in which they can still learn of their removal.
func (t *transport) forget(former []uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range former {
		if o := t.outboxes[id]; o != nil {
			time.AfterFunc(dialTimeout, o.cancel)
		}
		delete(t.outboxes, id)
		delete(t.learned, id)
	}
}
