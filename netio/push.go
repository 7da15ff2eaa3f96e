package netio

import "millrace/perf"

// FaultHandler is a Handler whose protocol can tell a peer why it is disconnected.
type FaultHandler interface {
	// OnFault reports that c is about to be closed because of an invalid frame head. Anything it pushes is still sent.
	OnFault(c *Conn, cause Cause)
}

// Push sends bytes that are not a reply to any exchange, ahead of replies that are still outstanding, and takes ownership of b. Like
// a reply, it counts against the connection's limits. OnSent is always called for it. It travels as an exchange that is already
// answered, and joins sending directly instead of waiting behind the open ones.
func (c *Conn) Push(b *perf.Buffer) {
	if c.Closed() {
		b.Release()
		return
	}

	x := c.loop.newExchange(c)
	x.status = exchangeReplied
	x.reply = b
	x.Tell = true
	c.sending.push(x)
	c.exchanges++
	c.outboundBytes += int64(b.Len())
	c.loop.server.metrics.OutboundBytes.Add(int64(b.Len()))
	c.loop.markDirty(c)
}

// Pause stops or resumes the delivery of frames, including those already read. A paused connection survives a half-close.
func (c *Conn) Pause(on bool) {
	if c.handlerPaused && !on {
		c.loop.markDirty(c)
	}
	c.handlerPaused = on
}

// HasInput reports whether bytes may have arrived that the handler has not seen yet.
func (c *Conn) HasInput() bool { return c.stash != nil || (c.socket.readable && !c.socket.peer.eof()) }

// WaitsForMemory reports whether reading from c is blocked by Options.InflightBytesMax.
func (c *Conn) WaitsForMemory() bool { return c.admission == admissionWaiting }

// Defer runs t once the current event is served. Unlike Post it costs no system call, and may only be called on the loop.
func (l *Loop) Defer(t Task) { l.deferred = append(l.deferred, t) }

// runDeferred runs the tasks given to Defer, including those that they defer themselves. After each, pumpDirty does the reads and
// writes of the connections that it has touched.
func (l *Loop) runDeferred() {
	for i := 0; i < len(l.deferred); i++ {
		l.deferred[i].RunOnLoop(l)
		l.pumpDirty()
	}
	clear(l.deferred)
	l.deferred = l.deferred[:0]
}
