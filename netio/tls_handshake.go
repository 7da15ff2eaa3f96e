package netio

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"time"
)

const (
	handshakeBytesMax = 64 << 10 // the most input that a handshake may consume
	// handshakeGrace is how long a client may take to answer the server's hello while others wait for its slot.
	handshakeGrace = time.Second
	handshakePoll  = 50 * time.Millisecond // the sweep period while connections wait for a slot
)

var (
	errHandshakeTimeout = errors.New("the client did not finish within millrace.tls.handshake.ms")
	errHandshakeEvicted = errors.New("the client stalled while all handshake slots were taken")
	errHandshakeSize    = errors.New("the client sent more than 64 KiB")
)

// handshakes holds the unfinished TLS handshakes of one loop. A connection acquires a slot, and with it memory, only once its
// first record has completely arrived in the kernel.
type handshakes struct {
	all      ageList // ordered by accept time
	queued   ageList // waiting for a slot
	answered ageList // holding a slot, ordered by when their first step finished
	running  int     // slots taken
}

// handshake is a connection's TLS handshake. crypto/tls cannot suspend a handshake, so it runs on a goroutine, one step at a
// time. The loop does all I/O. The goroutine owns layer.memory from each send on resume until it posts the handshake back to
// the loop.
type handshake struct {
	conn                  *Conn
	age, queued, answered ageNode
	layer                 *tlsLayer     // nil until it has a slot
	resume                chan struct{} // closed to cancel
	lent                  bool
	received              int

	// Written by the goroutine.
	computing bool // holds a token of Server.handshakeCPU
	done      bool
	err       error
}

func (l *Loop) beginHandshake(c *Conn) {
	l.ensureCipherBuffers()
	c.socket.heard = true
	c.handshake = &handshake{conn: c}
	l.handshakes.all.touch(&c.handshake.age, c, l.now())
	l.server.metrics.HandshakesOpen.Add(1)
}

// pump replaces Loop.pump during the handshake.
func (h *handshake) pump() {
	var err error
	switch {
	case h.lent, h.conn.deafened():
	case h.layer == nil:
		err = h.awaitHello()
	default:
		err = h.step()
	}
	if err == errProxyUnexpected {
		h.conn.refuseHeader()
	} else if err != nil {
		h.conn.failTLS(err)
	}
}

func (h *handshake) awaitHello() error {
	c, l := h.conn, h.conn.loop
	start, err := c.socket.peek(l.chunk[:recordBytesMax])
	switch {
	case err != nil:
		return err
	case isProxyHeader(start):
		return errProxyUnexpected
	case len(start) > 0 && start[0] != recordHandshake:
		return errPlaintextClient
	case c.socket.peer != peerSending && c.socket.shut():
		return io.EOF
	case len(start) >= recordHeadBytes && len(start) >= min(recordHeadBytes+recordSize(start), recordBytesMax):
		if h.queued.conn == nil {
			l.handshakes.queued.touch(&h.queued, c, l.now())
			l.startHandshakes()
		}
	}
	return nil
}

// startHandshakes fills the free slots, newest connection first: in a flood the oldest would time out anyway, and a new
// client does not wait behind them.
func (l *Loop) startHandshakes() {
	all, o := &l.handshakes, &l.server.options
	for all.queued.last != nil && all.running < max(1, o.HandshakesMax/o.Loops) && !l.draining {
		c := all.queued.last.conn
		h := c.handshake
		all.queued.remove(&h.queued)
		all.running++
		h.resume = make(chan struct{}, 1)
		h.layer = &tlsLayer{socket: &c.socket, loop: l, memory: memoryConn{wait: h.wait}}
		h.layer.conn = tls.Server(&h.layer.memory, c.listener.TLS)
		l.server.running.Go(h.run)
		c.socket.readable = true
		l.markDirty(c)
	}
	if all.queued.last != nil {
		l.timer.sweepBy(handshakePoll)
	}
}

// step sends the goroutine's output and hands it the next input.
func (h *handshake) step() error {
	c, t := h.conn, h.layer
	err := t.send()
	for err == nil && t.unsent != nil && c.socket.writable {
		err = t.send()
	}
	switch {
	case h.err != nil:
		return h.err
	case err != nil, t.unsent != nil:
		return err
	case h.done:
		h.establish()
		return nil
	case !c.socket.readable:
		return nil
	case h.received >= handshakeBytesMax:
		return errHandshakeSize
	}
	n, err := c.socket.readKernel(c.loop.chunk[:min(recordBytesMax, handshakeBytesMax-h.received)])
	if n > 0 {
		h.received += n
		t.memory.in, h.lent = bytes.Clone(c.loop.chunk[:n]), true
		h.resume <- struct{}{}
	} else if c.socket.peer.eof() {
		return io.EOF
	}
	return err
}

func (h *handshake) establish() {
	c := h.conn
	if chains := h.layer.conn.ConnectionState().VerifiedChains; len(chains) > 0 {
		c.certificate = chains[0][0]
	}
	h.release()
	h.layer.memory.wait = nil
	c.handshake, c.socket.layer = nil, h.layer
	c.socket.readable = true // a request may have come with the last message
	c.loop.server.metrics.Handshakes.Add(1)
	c.loop.serve(c)
}

// release frees the slot and cancels the goroutine.
func (h *handshake) release() {
	l := h.conn.loop
	l.handshakes.all.remove(&h.age)
	l.handshakes.queued.remove(&h.queued)
	l.handshakes.answered.remove(&h.answered)
	l.server.metrics.HandshakesOpen.Add(-1)
	if h.layer != nil {
		close(h.resume)
		h.layer.keep(nil, nil)
		l.handshakes.running--
		l.startHandshakes()
	}
}

// RunOnLoop implements Task: the goroutine has finished a step.
func (h *handshake) RunOnLoop(l *Loop) {
	if h.conn.phase == phaseClosed {
		return
	}
	h.lent = false
	if h.answered.conn == nil {
		l.handshakes.answered.touch(&h.answered, h.conn, l.now())
	}
	l.markDirty(h.conn)
}

func (h *handshake) run() {
	if h.awaitTurn() {
		h.err = h.layer.conn.Handshake()
		h.done = true
		h.endTurn()
	}
}

func (h *handshake) wait() bool {
	h.endTurn()
	return h.awaitTurn()
}

// awaitTurn waits for input and then for a CPU. It returns false if the handshake was cancelled.
func (h *handshake) awaitTurn() bool {
	if _, ok := <-h.resume; ok {
		select {
		case h.conn.loop.server.handshakeCPU <- struct{}{}:
			h.computing = true
		case <-h.resume:
		}
	}
	return h.computing
}

func (h *handshake) endTurn() {
	if h.computing {
		h.computing = false
		<-h.conn.loop.server.handshakeCPU
		h.conn.loop.Post(h)
	}
}

func (l *Loop) sweepHandshakes(now time.Time) {
	all, timeout := &l.handshakes, l.server.options.HandshakeTimeout
	for c := all.all.expired(now, timeout); c != nil; c = all.all.expired(now, timeout) {
		c.failTLS(errHandshakeTimeout)
	}
	for n := all.answered.first; n != nil && all.queued.first != nil && n.at.Age(now) >= handshakeGrace; {
		c := n.conn
		n = n.next
		if !c.handshake.lent {
			c.failTLS(errHandshakeEvicted)
		}
	}
}
