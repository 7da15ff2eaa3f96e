package netio

// Replies that are ready wait in c.sending, in order. A reply is a perf.Buffer, which may have splices: ranges of other buffers,
// or holes that a Stream fills (stream.go). A layer is TLS or WebSocket, and takes one slice at a time. Large replies take
// turns with those of other connections (turns.go).

const (
	writeBytesMax = 1 << 20
	// promptDivisor gives the fraction of a round up to which a connection's unsent bytes need no turn, such as acknowledgements.
	promptDivisor = 32
)

// flush writes as much of the replies in sending as the socket accepts. The rest stays in its buffers, limited by
// OutboundBytesMax, until the poller reports that the socket is writable. A connection with unsent replies is in the loop's slow
// list, where only progress restarts its SlowTimeout.
func (c *Conn) flush() {
	if c.sending.first == nil {
		return
	}

	l := c.loop
	progress := false
	for c.socket.writable && c.sending.first != nil {
		prompt := c.outboundBytes <= l.output.waiting.Turn/promptDivisor
		if !prompt && !l.output.admits(c) {
			c.awaitOutputTurn()
			break
		}

		n, err := c.writeNext()
		// The handler calls ResumeStream when the bytes are ready.
		if err == errStreamWaits {
			break
		}
		if err != nil {
			l.close(c, CauseIO)
			return
		}
		// The kernel had no room, so n is 0.
		if !c.socket.writable {
			break
		}

		progress = true
		if !prompt { // Very many small replies would otherwise leave nothing of any round.
			c.chargeOutput(n)
		}
		l.server.metrics.BytesOut.Add(int64(n))
		c.sent(n)
	}

	switch {
	case c.sending.first == nil:
		l.slow.remove(&c.slow)
		// IdleTimeout counts from the last reply.
		if c.exchanges == 0 {
			l.idle.touch(&c.idle, c, l.stamp())
		}
	case progress || !c.lagging():
		l.slow.touch(&c.slow, c, l.now())
	}
}

// lagging reports whether the last flush left replies unsent.
func (c *Conn) lagging() bool { return c.slow.conn != nil }

// writeNext writes once from the front of sending.
func (c *Conn) writeNext() (int, error) {
	reply := c.sending.first.reply
	v := &c.loop.vector
	if len(reply.Splices) == 0 {
		return c.socket.write(c.gather())
	}

	v.Fill(reply, c.sentBytes, writeBytesMax)
	defer v.Reset()
	if len(v.Slices) == 0 { // The next bytes are a hole, which the Stream fills.
		return c.sending.first.stream.write(&c.socket, v)
	}
	if c.socket.layer != nil {
		return c.socket.write(c.loop.join(v.Slices))
	}
	return c.socket.writeVector(v) //path: socket: writev
}

// join returns a contiguous prefix of slices, so that a layer can write full records with one system call. A layer takes at most
// cipherChunkBytes at a time, so more is not copied. The result is valid until the next call.
func (l *Loop) join(slices [][]byte) []byte {
	if len(slices[0]) >= cipherChunkBytes {
		return slices[0]
	}
	l.joined = l.joined[:0]
	for _, s := range slices {
		l.joined = append(l.joined, s[:min(len(s), cipherChunkBytes-len(l.joined))]...)
	}
	return l.joined
}

// gather returns the next bytes to send: part of one long reply, or several short ones copied together, which is cheaper than
// writev.
func (c *Conn) gather() []byte {
	x := c.sending.first
	short := c.loop.server.options.Thresholds.GatheredReplyMax
	head := x.reply.B[c.sentBytes:]
	if x.next == nil || len(head) >= short {
		return head[:min(len(head), writeBytesMax)] //path: socket: one reply
	}

	out := append(c.loop.outChunk[:0], head...)
	for x = x.next; x != nil; x = x.next {
		if len(x.reply.Splices) > 0 || len(x.reply.B) >= short || len(out)+len(x.reply.B) > cap(out) {
			break
		}
		out = append(out, x.reply.B...) //path: socket: gathered replies
	}
	return out
}

// sent removes n written bytes from the front of sending, and frees the exchanges that are complete. If the connection is lagging, it
// sets Tell, because Handler.OnSent is promised for every reply that could not be written at once. The bytes also count as work, by
// which connections are balanced among loops (load.go).
func (c *Conn) sent(n int) {
	c.outboundBytes -= int64(n)
	c.takenBytes += int64(n)
	c.work += float32(n)
	c.loop.server.metrics.OutboundBytes.Add(-int64(n))
	c.sentBytes += n
	for x := c.sending.first; x != nil && c.sentBytes >= x.reply.Len(); x = c.sending.first {
		c.sentBytes -= x.reply.Len()
		c.sending.pop()
		c.exchanges--
		x.Tell = x.Tell || c.lagging()
		c.loop.freeExchange(x)
	}
}
