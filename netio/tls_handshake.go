package netio

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
)

// A handshake waits for the client's first record (awaitHello), and then for one of the server's slots, which limit the
// handshakes in progress (tls_slots.go). After start, the loop (step) and the goroutine (run, wait) take turns until establish.

const handshakeBytesMax = 64 << 10 // the most input that a handshake may consume

var (
	errHandshakeTimeout = errors.New("the client did not answer within millrace.tls.handshake.ms")
	errHandshakeNoSlot  = errors.New("the client waited too long for a slot, because very many handshakes are slow or stalled; " +
		"max.connections.per.ip limits those of one address")
	errHandshakeSize = errors.New("the client sent more than 64 KiB")
)

// handshake is a connection's TLS handshake. crypto/tls cannot suspend a handshake, so it runs on a goroutine, one step at a
// time. The loop does all I/O. The goroutine owns layer.memory from each send on resume until it posts the handshake back to
// the loop.
type handshake struct {
	conn        *Conn
	age, queued ageNode
	queue       *ageList      // that queued is in; nil unless it waits for a slot
	layer       *tlsLayer     // nil until it has a slot
	resume      chan struct{} // closed to cancel
	offLoop     bool          // the goroutine owns layer.memory
	received    int

	// Written by the goroutine.
	computing bool // holds a token of Server.handshakeCPU
	done      bool
	err       error
}

// beginHandshake starts the timeout of a new connection on a TLS listener. It sets sniffed because a ClientHello is expected
// here, and awaitHello checks the first bytes instead.
func (l *Loop) beginHandshake(c *Conn) {
	l.ensureCipherBuffers()
	c.socket.sniffed = true
	c.handshake = &handshake{conn: c}
	l.handshakes.due.touch(&c.handshake.age, c, l.now())
	l.server.metrics.HandshakesOpen.Add(1)
}

// pump replaces Loop.pump during the handshake. It does nothing while the goroutine has its turn, or while the connection is delayed
// for exceeding the connection rate of its address.
func (h *handshake) pump() {
	var err error
	switch {
	case h.offLoop, h.conn.throttleBlocksRead():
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

// awaitHello queues h for a slot once the client's first record is complete. It only peeks, so a waiting client holds no buffer.
// It returns an error if the client speaks another protocol or has left.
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
	// The poller has reported a FIN or a hang-up. Its events can be stale, so the kernel is asked too.
	case c.socket.peer != peerSending && c.socket.shut():
		return io.EOF
	case len(start) >= recordHeadBytes && len(start) >= min(recordHeadBytes+recordSize(start), recordBytesMax):
		if h.queue == nil {
			h.awaitSlot()
		}
	}
	return nil
}

// start begins the handshake, which now has a slot. The first record is still in the kernel and raises no new event, so the socket is
// marked readable and markDirty has pump called.
func (h *handshake) start() {
	c, l := h.conn, h.conn.loop
	h.resume = make(chan struct{}, 1)
	h.layer = &tlsLayer{socket: &c.socket, loop: l, memory: memoryConn{wait: h.wait}}
	h.layer.conn = tls.Server(&h.layer.memory, c.listener.TLS)
	l.server.running.Go(h.run)
	c.socket.readable = true
	l.markDirty(c)
}

// step sends the goroutine's output and hands it the next input, or establishes the session if it is done. The output goes first
// even after an error, since it holds the alert. A nil result may just mean that the socket is not ready.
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
		// The loop reuses its chunk while the goroutine runs.
		t.memory.in = bytes.Clone(c.loop.chunk[:n])
		h.offLoop = true
		h.resume <- struct{}{}
	} else if c.socket.peer.eof() {
		return io.EOF
	}
	return err
}

// establish frees the slot, installs the session as the socket's layer, and hands the connection to its handler.
func (h *handshake) establish() {
	c := h.conn
	if chains := h.layer.conn.ConnectionState().VerifiedChains; len(chains) > 0 {
		c.certificate = chains[0][0]
	}

	h.release()
	// From now on crypto/tls runs on the loop, and must not block for input.
	h.layer.memory.wait = nil
	c.handshake = nil
	c.socket.layer = h.layer
	c.socket.readable = true // a request may have come with the last message
	c.loop.server.metrics.Handshakes.Add(1)
	c.loop.serve(c)
}

// release frees the slot and cancels the goroutine. It is called once, when the handshake succeeds or its connection closes.
// keep(nil, nil) frees the ciphertext that is still unsent.
func (h *handshake) release() {
	h.conn.loop.server.metrics.HandshakesOpen.Add(-1)
	if h.layer != nil {
		close(h.resume)
		h.layer.keep(nil, nil)
	}
	h.leaveQueues()
}

// RunOnLoop takes the handshake back from the goroutine, which needs more input or is done. The next pump sends its output.
func (h *handshake) RunOnLoop(l *Loop) {
	if h.conn.phase == phaseClosed {
		return
	}
	h.offLoop = false
	if len(h.layer.memory.out) > 0 { // The client has the whole timeout to answer. A handshake has at most three such flights.
		l.handshakes.due.touch(&h.age, h.conn, l.now())
	}
	l.markDirty(h.conn)
}

// run is the goroutine of the handshake.
func (h *handshake) run() {
	if h.awaitTurn() {
		h.err = h.layer.conn.Handshake()
		h.done = true
		h.endTurn()
	}
}

// wait is called on the goroutine, from within crypto/tls, when the input is used up. It blocks until the loop has supplied more,
// and returns false if the handshake was cancelled.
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

// endTurn gives up the CPU token and posts the handshake back to the loop. A handshake that was cancelled in wait holds none.
func (h *handshake) endTurn() {
	if h.computing {
		h.computing = false
		<-h.conn.loop.server.handshakeCPU
		h.conn.loop.Post(h)
	}
}
