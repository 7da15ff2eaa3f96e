package netio

import "millrace/perf"

// FaultHandler is a Handler whose protocol can tell a peer why it is disconnected.
type FaultHandler interface {
	// OnFault says that c is about to close because of a frame's head. What it pushes is still sent.
	OnFault(c *Conn, cause Cause)
}

// Push sends bytes that answer no exchange, ahead of the replies that are still awaited, and takes b over. Like a reply
// it counts towards the connection's limits, and OnSent follows.
func (c *Conn) Push(b *perf.Buffer) {
	if c.Closed() {
		b.Release()
		return
	}
	x := c.loop.newExchange(c)
	x.status, x.reply, x.Tell = exchangeReplied, b, true
	c.sending.push(x)
	c.exchanges++
	c.outboundBytes += int64(b.Len())
	c.loop.server.metrics.OutboundBytes.Add(int64(b.Len()))
	c.loop.markDirty(c)
}

// Pause stops or resumes the delivery of frames, including those already read. A paused connection survives a half-close.
func (c *Conn) Pause(on bool) {
	if c.held && !on {
		c.loop.markDirty(c)
	}
	c.held = on
}

// HasInput reports whether bytes may have arrived that the handler has not seen yet.
func (c *Conn) HasInput() bool { return c.stash != nil || c.socket.readable && !c.socket.peer.eof() }

// WaitsForMemory reports whether c is unread because of Options.InflightBytesMax.
func (c *Conn) WaitsForMemory() bool { return c.admission == admissionWaiting }

// Defer runs t once the current event is served. Unlike Post it costs no system call, and may only be called on the loop.
func (l *Loop) Defer(t Task) { l.deferred = append(l.deferred, t) }

func (l *Loop) runDeferred() {
	for i := 0; i < len(l.deferred); i++ {
		l.deferred[i].RunOnLoop(l)
		l.settle()
	}
	clear(l.deferred)
	l.deferred = l.deferred[:0]
}
