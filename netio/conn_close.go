package netio

import "time"

// A connection that closes gracefully lingers: it has sent a FIN and released its resources, but keeps its socket until the peer
// has acknowledged the last replies. It is then in Loop.lingering, through the node c.slow.

const (
	// lingerTimeout is how long a closing connection waits for the peer to acknowledge its last replies.
	lingerTimeout = 2 * time.Second
	lingerPoll    = 10 * time.Millisecond // how often the acknowledgement is checked for
)

// closeGracefully closes c without losing replies that are still in transit. If a socket is closed with unread input, or input
// arrives later, the kernel sends a reset and discards undelivered output. So until the peer has acknowledged everything, only
// the write side is shut down, and input is discarded until the peer closes too.
func (l *Loop) closeGracefully(c *Conn, cause Cause) {
	// Lingering gains nothing if the peer can receive no more, can send no more, or has acknowledged all replies.
	if c.socket.peer.broken() || c.socket.peer.eof() || c.socket.delivered() {
		l.close(c, cause)
		return
	}

	c.socket.closeWrite()
	c.enter(phaseLingering)
	c.closeCause = cause
	c.releaseResources()

	l.lingering.touch(&c.slow, c, l.now())
	l.timer.sweepBy(lingerPoll)
	l.discard(c)
}

// sweepLingering closes the lingering connections whose replies are acknowledged or whose time is up. The poller reports no
// acknowledgement, so the sweep asks the kernel.
func (l *Loop) sweepLingering(now time.Time) {
	for n := l.lingering.first; n != nil; {
		c := n.conn
		n = n.next
		if c.slow.at.Age(now) >= lingerTimeout || c.socket.delivered() {
			l.close(c, c.closeCause)
		}
	}
}

// discard reads and drops the input of a lingering connection, and closes it at EOF. It takes its turns like any other.
func (l *Loop) discard(c *Conn) {
	for c.socket.readable && c.phase != phaseClosed {
		if !l.input.admits(c) {
			c.awaitInputTurn()
			return
		}
		c.read(l.chunk)
	}
	if c.phase != phaseClosed && (c.socket.peer.eof() || c.socket.peer.broken()) {
		l.close(c, c.closeCause)
	}
}

// close closes c immediately. Unsent replies are lost and open exchanges are abandoned. It calls OnClose, unless the TLS
// handshake is unfinished and the handler has never seen c.
func (l *Loop) close(c *Conn, cause Cause) {
	if c.phase == phaseClosed {
		return
	}

	lingered := c.phase == phaseLingering
	c.enter(phaseClosed)
	l.conns[c.socket.fd] = nil
	l.count--
	// A lingering connection has already released its resources.
	if lingered {
		l.lingering.remove(&c.slow)
	} else {
		c.releaseResources()
	}

	l.server.countClosed(c, cause)
	c.closeCause = cause
	c.socket.close()

	if c.handshake != nil {
		c.handshake.release()
		return
	}
	c.listener.Handler.OnClose(c)
}

// reset closes c so that the peer gets a reset and the kernel keeps none of the unsent bytes.
func (l *Loop) reset(c *Conn, cause Cause) {
	c.socket.resetOnClose()
	l.close(c, cause)
}

// releaseResources frees the buffers, replies and budget of c. From here on, open exchanges belong solely to the handler. Setting
// Tell makes freeExchange call OnSent for each reply that will never be sent. An exchange that is still open is only unlinked, and is
// freed when the handler finishes it.
func (c *Conn) releaseResources() {
	l := c.loop
	l.idle.remove(&c.idle)
	l.slow.remove(&c.slow)
	c.dropInbound()

	for c.sending.first != nil {
		x := c.sending.pop()
		x.Tell = true
		l.freeExchange(x)
	}
	for c.open.first != nil {
		if x := c.open.pop(); x.status != exchangeOpen {
			x.Tell = x.Tell || x.status == exchangeReplied
			l.freeExchange(x)
		}
	}

	c.loop.server.metrics.OutboundBytes.Add(-c.outboundBytes)
	c.exchanges = 0
	c.outboundBytes = 0
}

// dropInbound frees what was read and not yet delivered as a frame. That is the partial frame in asm and the stash of unparsed input.
// It also takes c out of the queues of the budget of bytes in flight, and returns the charges for that frame and for the next read.
func (c *Conn) dropInbound() {
	l := c.loop
	l.receiving.remove(&c.receiving)
	l.server.budget.leave(c)
	l.server.budget.release(c.bodyCharge + int64(c.readCharge))
	c.bodyCharge = 0
	c.readCharge = 0
	c.admission = admissionNone
	c.asm.reset()
	if c.stash != nil {
		c.dropStash()
	}
}
