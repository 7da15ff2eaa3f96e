package netio

import (
	"time"

	"millrace/perf"
)

// Input takes one of two ways. readChunk reads into the loop's shared chunk and delivers whole frames in place; bytes that cannot
// be parsed yet are copied to the connection's stash. readDirect reads the rest of a frame straight into its own buffer, in the
// assembler c.asm. Both charge the server's budget of bytes in flight (budget.go): readCharge is reserved for the next chunk, and
// bodyCharge is held for the frame in asm. An exchange is one request with the slot for its reply.
//
// The assembler is gathering while it holds a partial frame, and its room is the part of that frame's buffer that may be filled. A
// connection that finds the budget full is queued (admissionWaiting) until it is granted the bytes; a partial frame is granted all
// that it lacks (admissionGranted). A frame that arrives slowly while others wait needs a permit, or is parked outside the budget
// (slowsender.go). With Options.ShedSlowFrames, senders that are evidently fast move ahead in the queue (priority.go).

const (
	// chunkBytes is the size of a loop's read buffer, and so the most input that is stashed for a paused connection. Larger
	// reads gain nothing: 128, 256 and 512 KiB saved no CPU under saturated produce load.
	chunkBytes = 64 << 10
	// smallReadBytes is the most that is read without a budget reservation, before the frame's size is known.
	smallReadBytes = 4 << 10
	// progressBytes is how much a frame must grow in order not to count as stalled.
	progressBytes = 4 << 10
	// farewellBytes holds the last message of TLS, WebSocket and MQTT together.
	farewellBytes = 128

	// exchangesMax limits the open or unsent exchanges of one connection.
	exchangesMax = 1024
)

// pump makes all possible progress on c: it sends replies, reads requests, sends again, and closes. It is the only place where
// a connection advances; events just set flags and call pump.
//
// Backpressure relies on this. Sockets are registered once, edge-triggered, for reading and writing, so the poller only reports
// new input and never reads it. A connection that is paused or waiting for the budget is simply not read. Its input stays in
// the kernel, and TCP flow control stops the peer. The poller registration never has to change.
func (l *Loop) pump(c *Conn) {
	switch c.phase {
	case phaseClosed:
		return
	// Our FIN is sent, and input is dropped until the peer has the last replies (conn_close.go).
	case phaseLingering:
		l.discard(c)
		return
	}
	if c.handshake != nil {
		c.handshake.pump()
		return
	}

	c.pumping = true
	for more := true; more && c.phase != phaseClosed; {
		c.advance()
		c.flush()
		more = c.phase != phaseClosed && c.readRequests()
	}
	c.pumping = false

	if c.admission == admissionWaiting && c.phase == phaseServing {
		c.prioritizeIfFast()
	}
	c.closeIfDone()
	// The balancer has chosen another loop for c (move.go). It leaves at the end of the event, when no caller uses it any more.
	if c.destination != 0 && !c.departing && c.movable() {
		c.departing = true
		l.Defer((*departure)(c))
	}
}

// closeIfDone closes c if it has nothing left to do, or notifies the handler of a half-close. pump calls it after each turn. A
// flushing connection only sends its finished replies, and a finishing one also waits for its open exchanges. After EOF, c stays open
// while replies are due, input is stashed or the handler has paused it. A broken connection is closed without waiting for replies,
// unless its listener wants the remaining input (Listener.ReadToEnd).
func (c *Conn) closeIfDone() {
	switch {
	case c.released():
	case c.phase == phaseFlushing:
		if c.sending.first == nil {
			c.loop.closeGracefully(c, c.closeCause)
		}
	case c.output.waits, c.input.waits && !c.readAll(): // It gets another turn first.
	case c.phase == phaseFinishing && c.exchanges == 0:
		c.loop.closeGracefully(c, CauseStop)
	case c.readAll() && c.exchanges == 0 && !c.handlerPaused:
		c.loop.close(c, CausePeer)
	case c.socket.peer.broken() && !c.socket.readToEnd:
		c.loop.close(c, CauseIO)
	case c.socket.peer != peerSending && !c.halfCloseTold:
		c.halfCloseTold = true
		c.listener.Handler.OnHalfClose(c)
	}
}

// readAll reports whether the peer has stopped sending, and all its input was delivered.
func (c *Conn) readAll() bool { return c.socket.peer.eof() && c.stash == nil }

// readRequests processes requests from the stash or from one read. It reports whether pump should continue.
func (c *Conn) readRequests() bool {
	if c.phase != phaseServing || c.checkPause() {
		return false
	}
	canRead := c.socket.readable && !c.socket.peer.eof() && c.admission != admissionWaiting && !c.throttleBlocksRead()
	if c.stash == nil && !canRead {
		return false
	}
	if !c.mayRead() {
		c.awaitInputTurn()
		return false
	}

	if c.stash != nil {
		c.feedStash()
		return true
	}
	directMin := c.loop.server.options.Thresholds.DirectReadMin
	// A granted frame is paid for and a throttled connection may only finish its frame, so neither reads beyond it. For a large
	// rest, the direct read saves a copy.
	if c.asm.gathering() && (c.admission == admissionGranted || c.throttled() || c.asm.missing() >= directMin) {
		return c.growFrameBuffer() && c.readDirect()
	}
	return c.admitted() && c.readChunk()
}

// mayRead reports whether it is the turn of c. Within a frame, a turn has a round's bytes however little is left of this round, since
// the frame waits for everybody before each turn. It may overdraw by as much to finish the frame, whose buffer would otherwise lie idle
// and grow cold. A peer that has hung up needs no turn for its farewell, so that its socket is closed at once.
func (c *Conn) mayRead() bool {
	w := &c.loop.input
	round := int(w.waiting.Turn)
	continues := w.serving == c && c.asm.gathering() && (w.taken() < round || c.asm.missing() <= w.left+round)
	if continues || w.admits(c) {
		return true
	}
	return c.socket.peer != peerSending && c.stash == nil && c.socket.unread() <= farewellBytes
}

// admitted reports whether c may read now: a full chunk if it has a readCharge, and otherwise only a small frame. If it may
// not, c has been queued for the budget.
func (c *Conn) admitted() bool {
	if c.readCharge > 0 {
		return true
	}
	if c.loop.server.budget.reserve(chunkBytes) {
		c.readCharge = chunkBytes
		return true
	}
	// Small frames are read even when the budget is full. Between frames the size is unknown, so a short read finds it out.
	if small := c.loop.server.options.SmallFrameBytes; small > 0 && (!c.asm.gathering() || c.asm.size <= small) {
		return true
	}

	if c.asm.gathering() {
		c.waitForRest()
	} else {
		c.waitFor(chunkBytes, false)
	}
	return false
}

// waitForRest queues c for all that its frame still lacks, unless the frame is parked or closed as slow instead.
func (c *Conn) waitForRest() {
	if !c.shedIfSlow() {
		c.waitFor(int64(c.asm.size)-c.bodyCharge, true)
	}
}

func (c *Conn) waitFor(n int64, begun bool) {
	c.admission = admissionWaiting
	c.loop.server.budget.queue(c, n, begun)
}

// growFrameBuffer makes room for more of the frame in asm. If the budget does not allow that now, it queues c and returns false.
// A frame within Options.SmallFrameBytes never waits.
func (c *Conn) growFrameBuffer() bool {
	if len(c.asm.tail()) > 0 {
		return true
	}

	room := c.asm.nextRoom()
	if !c.asm.growsSlowly { // Expect this frame to fill as much room as the previous one.
		room = max(room, min(int(c.asm.last), c.asm.size, bodyBytesMiddle))
	}

	if more := int64(room) - c.bodyCharge; more > 0 {
		if c.asm.size <= c.loop.server.options.SmallFrameBytes {
			c.loop.server.budget.add(more)
		} else if !c.loop.server.budget.reserve(more) {
			c.waitForRest()
			return false
		}
		c.bodyCharge += more
	}

	c.asm.grow(c.loop.server.options.Pool, room)
	return true
}

// readDirect reads into the buffer of the frame being gathered, and nothing beyond it.
func (c *Conn) readDirect() bool {
	tail := c.asm.tail() //path: socket: read into the frame
	n, ok := c.read(tail[:min(len(tail), max(c.loop.input.left, chunkBytes))])
	if !ok {
		return false
	}

	now := c.loop.stamp()
	if frame, owned := c.asm.filled(n); owned != nil {
		c.deliver(frame, owned)
	} else {
		c.noteProgress(n, now)
	}
	return true
}

// noteProgress restarts the stall timer if the last n bytes began the frame in asm or took it past a multiple of progressBytes. With
// Options.ShedSlowFrames it then also schedules a sweep for slow frames, unless one is pending (timer.shed).
func (c *Conn) noteProgress(n int, now time.Time) {
	received := c.asm.received()
	if n >= received || n > received%progressBytes {
		c.restartStallTimer(now)
		if c.loop.timer.shed.IsZero() {
			c.loop.watchSlowFrames(now)
		}
	}
}

// readChunk reads into the loop's chunk, delivers the frames in it, stashes what is left, and returns the unused reservation. It
// reports whether it read any bytes. The read is short without a reservation.
func (c *Conn) readChunk() bool {
	l := c.loop
	chunk := l.chunk
	if c.readCharge == 0 {
		chunk = chunk[:min(l.server.options.SmallFrameBytes, smallReadBytes)]
	}

	n, ok := c.read(chunk) //path: socket: read into the loop's chunk
	if ok {
		l.stamp()
		rest := c.feed(l.chunk[:n])
		if len(rest) > 0 && c.phase == phaseServing {
			c.stash = l.server.options.Pool.Get(len(rest))
			c.stash.B = append(c.stash.B, rest...)
			c.stashOffset = 0
			c.charge(int64(len(rest)))
		}
	}

	l.server.budget.release(int64(c.readCharge))
	c.readCharge = 0
	return ok
}

// charge counts n bytes against the budget, using up the read's reservation first.
func (c *Conn) charge(n int64) {
	reserved := min(n, int64(c.readCharge))
	c.readCharge -= int32(reserved)
	if n > reserved {
		c.loop.server.budget.add(n - reserved)
	}
}

// read fills p from the socket and reports whether it read any bytes. An error closes the connection. So does a TLS or PROXY
// header that the listener does not expect, which is logged.
func (c *Conn) read(p []byte) (int, bool) {
	n, err := c.socket.read(p)
	if err == errTLSClient {
		c.failTLS(err)
	} else if err == errProxyUnexpected {
		c.refuseHeader()
	} else if err != nil {
		c.loop.close(c, CauseIO)
	}
	c.loop.server.metrics.BytesIn.Add(int64(n))
	c.ChargeInput(n)
	return n, n > 0
}

// feedStash delivers frames from the stash. The whole stash stays charged until it is used up.
func (c *Conn) feedStash() {
	chunk := c.stash.B[c.stashOffset:]
	rest := c.feed(chunk)
	if c.stash == nil {
		return // closed meanwhile
	}

	c.stashOffset += int32(len(chunk) - len(rest))
	if len(rest) == 0 || c.phase != phaseServing {
		c.dropStash()
	}
}

func (c *Conn) dropStash() {
	c.loop.server.budget.release(int64(len(c.stash.B)))
	c.stash.Release()
	c.stash = nil
}

// feed delivers frames from chunk until the chunk is used up, the connection must pause, or its turn is over. It returns the
// unconsumed bytes. A frame that is incomplete at the end of chunk is kept in asm, and its room is charged.
func (c *Conn) feed(chunk []byte) []byte {
	l := c.loop
	fed := len(chunk)
	// The frames of a chunk may overdraw the round. Otherwise most rounds would end with a copy to the stash.
	floor := min(l.input.left, 0) - int(l.input.waiting.Turn)
	for len(chunk) > 0 && l.input.left > floor {
		frame, owned, rest, fault := c.asm.next(l.server.options.Pool, chunk, c.checkSize)
		if fault != 0 {
			c.fault(fault)
			return nil
		}
		chunk = rest
		if frame == nil {
			break
		}
		c.deliver(frame, owned)
		if c.phase != phaseServing || c.checkPause() {
			return chunk
		}
	}

	// A frame has begun but is incomplete. Its start becomes Exchange.Began, and tells whether its sender is slow.
	if c.asm.headLength > 0 && c.frameBegan == 0 {
		c.frameBegan = InstantOf(l.time)
	}
	if c.asm.gathering() {
		if more := int64(c.asm.room) - c.bodyCharge; more > 0 {
			c.charge(more)
			c.bodyCharge += more
		}
		c.noteProgress(fed, l.time)
	}
	return chunk
}

// fault closes c because of invalid input. Finished replies to earlier requests are sent first. A FaultHandler may push a last
// message that tells the peer why, which it cannot do after end.
func (c *Conn) fault(cause Cause) {
	c.advance()
	if h, ok := c.listener.Handler.(FaultHandler); ok {
		h.OnFault(c, cause)
	}
	c.end(cause, cause.String())
}

// deliver hands one frame to the handler, as a new exchange that is charged for it. owned is the buffer of a frame that was
// gathered, whose bodyCharge passes to the exchange. It is nil for a frame that lies in the chunk or the stash.
func (c *Conn) deliver(frame []byte, owned *perf.Buffer) {
	l := c.loop
	began := c.frameBegan
	l.input.charge(&c.input, frameCost)

	x := l.newExchange(c)
	x.Kind = c.asm.head[0]
	x.Frame = frame
	x.owned = owned
	x.Received = l.stamped()
	x.Began = x.Received
	c.frameBegan = 0
	if began != 0 {
		x.Began = began.Time(x.Received)
	}

	x.charge = int64(len(frame))
	if owned != nil {
		c.charge(x.charge - c.bodyCharge)
		c.bodyCharge = 0
		c.admission = admissionNone
		// Judge the sender's speed without its wait for the budget. The complete frame needs no stall timer and no permit.
		c.noteComplete(len(frame), max(began, c.admittedAt))
		l.receiving.remove(&c.receiving)
		if c.wait.permitBytes > 0 {
			l.server.budget.leave(c)
		}
	} else {
		c.charge(x.charge)
	}

	l.server.metrics.FramesIn.Add(1)
	c.open.push(x)
	c.exchanges++
	// The balancer weighs connections by their work (load.go).
	c.work += float32(len(frame) + frameWork)
	l.idle.touch(&c.idle, c, x.Received)

	// While x is fresh, finishing it frees neither x nor its frame, which OnFrame may still be reading. Afterwards the frame lives on
	// only if the handler has retained it and x is still open.
	x.fresh = true
	c.listener.Handler.OnFrame(x)
	x.fresh = false
	if x.status != exchangeOpen || !x.kept {
		x.dropFrame()
	}
}

// checkSize returns the cause for closing if an announced frame length is unacceptable, and otherwise 0. A frame within the limits
// may still be more than the budget can ever grant, and would then wait forever.
func (c *Conn) checkSize(size int) Cause {
	s := c.loop.server
	switch {
	case int64(size) > s.budget.frameBytesMax.Load(), c.frameBytesMax > 0 && size > int(c.frameBytesMax):
		return CauseFrameTooLarge
	case !s.budget.canFit(int64(size)):
		return CauseFrameNeverFit
	}
	return 0
}

// now reads the clock and is meant for rare events. The hot path calls stamp once per read, and stamped to reuse that time.
func (l *Loop) now() time.Time { return time.Now() }

func (l *Loop) stamp() time.Time {
	l.time = time.Now()
	return l.time
}

func (l *Loop) stamped() time.Time { return l.time }
