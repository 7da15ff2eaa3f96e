package netio

import "time"

const (
	// lingerTimeout is how long a connection whose last answers are on their way may take to go.
	lingerTimeout = 2 * time.Second
	lingerPoll    = 10 * time.Millisecond // how often it is asked whether they have arrived
)

// part closes c without hurting answers that are still on their way. Closing a socket while bytes of the
// peer are unread, or come later, makes the kernel send a reset and forget what it has not delivered. So
// while the peer has not acknowledged everything, only our direction is shut, and what the peer sends is
// thrown away until it closes too.
func (l *Loop) part(c *Conn, cause Cause) {
	if c.socket.peer.broken() || c.socket.peer.eof() || c.socket.delivered() {
		l.close(c, cause)
		return
	}
	c.socket.closeWrite()
	c.enter(phaseLingering)
	c.closeCause = cause
	c.letGo()
	l.lingering.touch(&c.slow, c, l.now())
	l.timer.sweepBy(lingerPoll)
	l.discard(c)
}

func (l *Loop) sweepLingering(now time.Time) {
	for n := l.lingering.first; n != nil; {
		c := n.conn
		n = n.next
		if c.slow.at.Age(now) >= lingerTimeout || c.socket.delivered() {
			l.close(c, c.closeCause)
		}
	}
}

// discard reads what the peer of a lingering connection sends, up to its end.
func (l *Loop) discard(c *Conn) {
	for left := turnBytesMax; c.socket.readable && c.phase != phaseClosed; {
		if left <= 0 {
			l.markReady(c)
			return
		}
		n, _ := c.read(l.chunk)
		left -= n
	}
	if c.phase != phaseClosed && (c.socket.peer.eof() || c.socket.peer.broken()) {
		l.close(c, c.closeCause)
	}
}

// close ends c now: what was not sent is lost, and the exchanges still open are let go of.
func (l *Loop) close(c *Conn, cause Cause) {
	if c.phase == phaseClosed {
		return
	}
	lingered := c.phase == phaseLingering
	c.enter(phaseClosed)
	l.conns[c.socket.fd] = nil
	l.count--
	if lingered {
		l.lingering.remove(&c.slow)
	} else {
		c.letGo()
	}
	l.server.left(c, cause)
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

// letGo gives back all that c holds. Exchanges still open belong to the handler alone from here on.
func (c *Conn) letGo() {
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
	c.exchanges, c.outboundBytes = 0, 0
}

// dropInbound frees what was read and not yet delivered as a frame.
func (c *Conn) dropInbound() {
	l := c.loop
	l.receiving.remove(&c.receiving)
	l.server.budget.leave(c)
	l.server.budget.release(c.bodyCharge + int64(c.readCharge))
	c.bodyCharge, c.readCharge, c.admission = 0, 0, admissionNone
	c.asm.reset()
	if c.stash != nil {
		c.dropStash()
	}
}
