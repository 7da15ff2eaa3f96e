package netio

import (
	"crypto/x509"
	"net/netip"

	"millrace/perf"
)

// Invariants of a connection:
//
//   - Only its loop's goroutine changes it. The exception is wait, which the budget's mutex guards.
//   - Replies leave in the order of their requests: an exchange passes from open to sending only at the front of open.
//   - phase only moves forward. From phaseLingering on, the connection holds no frame, no reply and no part of the budget.
//   - It changes loops only while it has no exchange.
//
// An exchange is one request with the slot for its reply. The budget is the server's limit on bytes in flight (budget.go). A dirty
// connection is pumped before the current event ends: the loop sends its replies, reads its requests, and closes it if it is done.

// Conn is one connection. Its methods and State may only be used on its loop. It remains usable after OnClose, so that
// outstanding exchanges can still be finished.
//
// An idle connection costs little more than this struct, so small fields are grouped to avoid padding.
//
// Two state machines drive a connection: phase for the local end, and socket.peer for the remote end.
type Conn struct {
	// State belongs to the handler.
	State any

	loop     *Loop
	id       uint64
	socket   socket
	address  netip.AddrPort
	listener *Listener

	handshake   *handshake // set until TLS is established; the handler sees the connection only then
	certificate *x509.Certificate

	// Inbound bytes are buffered in three places: the kernel, stash (read but not yet parsed) and asm (a partial frame).
	asm         assembler
	stash       *perf.Buffer
	stashOffset int32
	readCharge  int32 // budget reserved for the next read; at most chunkBytes
	bodyCharge  int64 // budget held for the frame in asm

	// Outbound exchanges are kept in request order. sending holds those whose replies are being sent, and open holds the rest,
	// starting with the first unfinished one.
	sending       queue
	sentBytes     int // bytes already sent of the first reply in sending
	open          queue
	exchanges     int32 // total in sending and open
	frameBytesMax int32 // of inbound frames; 0 if only the server's limit applies
	outboundBytes int64
	takenBytes    int64 // reply bytes written to the socket since the connection was opened

	frameBegan Instant // when the first bytes of the frame in asm were read; zero if there are none
	admittedAt Instant // when the budget last parked a frame, or resumed one that had to wait

	input, output         account // see turns.go
	nextStep              Task    // see ContinueInTurn
	idle, slow, receiving ageNode
	wait                  waitNode

	phase         phase
	closeCause    Cause
	admission     admission
	history       senderHistory
	paused        pause
	handlerPaused bool // see Pause
	halfCloseTold bool // OnHalfClose was called

	dirty      bool // in loop.dirty
	coalescing bool // in loop.coalescing
	pumping    bool // in Loop.pump
	draining   bool // in loop.leaving: not read until it has no exchange, so that it can move
	departing  bool // in loop.deferred

	destination uint16  // one more than the index of the loop to which it is to move, or 0
	work        float32 // the bytes that it has moved in the loop's current period, plus frameWork for each request

	holdMillis     int32   // how long to throttle the connection once it is open
	throttledUntil Instant // zero if it is not in loop.throttled
}

// phase is the local end's progress towards being closed. It only moves forward, and may skip steps.
type phase uint8

const (
	phaseServing   phase = iota // reads and answers requests
	phaseFinishing              // answers requests already read; the server is stopping, or an exchange will close it
	phaseFlushing               // sends the replies in sending and accepts no others
	phaseLingering              // has sent a FIN, and discards input until the peer has all replies
	phaseClosed
)

// enter moves to phase p, unless the connection is past it.
func (c *Conn) enter(p phase) { c.phase = max(c.phase, p) }

// released reports whether the connection has freed its resources. Its open exchanges then belong solely to the handler.
func (c *Conn) released() bool { return c.phase >= phaseLingering }

// admission is a connection's state with respect to the budget.
type admission uint8

const (
	admissionNone    admission = iota
	admissionWaiting           // in one of the budget's queues
	admissionGranted           // the frame in asm was admitted above the soft limit and needs no more
)

// pause is the reason why a connection is not being read.
type pause uint8

const (
	pauseNone pause = iota
	pauseOutbound
	pauseExchanges
)

// Loop returns the loop that serves the connection.
func (c *Conn) Loop() *Loop { return c.loop }

// ID returns an identifier that is unique for the lifetime of the server.
func (c *Conn) ID() uint64 { return c.id }

// Listener returns the name of the listener that accepted the connection.
func (c *Conn) Listener() string { return c.listener.Name }

// RemoteAddress returns the peer's address as host:port, or "local" on a Unix socket.
func (c *Conn) RemoteAddress() string {
	if c.listener.Unix {
		return "local"
	}
	return c.address.String()
}

// RemoteIP returns the peer's IP address, which is not valid on a Unix socket.
func (c *Conn) RemoteIP() netip.Addr { return c.address.Addr() }

// SetFrameBytesMax lowers Options.FrameBytesMax for the frames whose head is not read yet; 0 restores it.
func (c *Conn) SetFrameBytesMax(n int) { c.frameBytesMax = int32(n) }

// FrameBytesMax returns the value last passed to SetFrameBytesMax.
func (c *Conn) FrameBytesMax() int { return int(c.frameBytesMax) }

// Closed reports whether the connection is closed or closing. Further replies are then discarded.
func (c *Conn) Closed() bool { return c.phase >= phaseFlushing }

// Broken reports, from OnClose on, whether a reset or another socket error has ended the connection.
func (c *Conn) Broken() bool { return c.closeCause == CauseIO }

// ServerOutboundBytes returns the unsent reply bytes of all connections. A handler should make smaller replies while this is
// large.
func (c *Conn) ServerOutboundBytes() int64 { return c.loop.server.metrics.OutboundBytes.Load() }

// OutboundBytes returns the connection's unsent reply bytes. A handler that replies asynchronously can check it before building
// another large reply.
func (c *Conn) OutboundBytes() int64 { return c.outboundBytes }

// TakenBytes returns the reply bytes written to the socket since the connection was opened. A handler can let its replies grow
// with this count, to avoid building large replies for a peer that never reads.
func (c *Conn) TakenBytes() int64 { return c.takenBytes }

// Close sends the replies finished so far that precede the first open exchange, then closes. It returns at
// once; OnClose follows after the handler has returned. The reason is logged.
func (c *Conn) Close(reason string) {
	if c.Closed() {
		return
	}
	c.advance()
	c.end(CauseHandler, reason)
	c.loop.markDirty(c)
}

// end makes the connection close once its finished replies are sent. Open exchanges are abandoned: the handler must still
// finish them, but that has no effect.
func (c *Conn) end(cause Cause, reason string) {
	if c.Closed() {
		return
	}
	c.enter(phaseFlushing)
	c.closeCause = cause
	if reason != "" {
		c.loop.logClose(c, reason)
	}
}

// advance takes the finished exchanges from the front of open. One with a reply moves to sending, a dropped one is freed, and one
// that was finished with Close ends the connection. An exchange is fresh while OnFrame runs for it. A fresh one with a reply may
// move, since sending frees nothing before OnFrame has returned.
func (c *Conn) advance() {
	for x := c.open.first; x != nil && x.status != exchangeOpen && !c.Closed(); x = c.open.first {
		if x.fresh && x.status != exchangeReplied {
			return // OnFrame is still using x, so it must not be freed yet.
		}

		c.open.pop()
		switch x.status {
		case exchangeReplied:
			c.sending.push(x)
			continue
		case exchangeCloses:
			c.end(CauseHandler, x.reason)
		}
		c.exchanges--
		c.loop.freeExchange(x)
	}
}

// awaitsServer reports whether the peer is waiting for the server, in which case the connection does not count as idle. It waits for
// a reply, for its turn, for the budget, for a read that the budget has granted, or for the end of a throttle (Mute).
func (c *Conn) awaitsServer() bool {
	return c.exchanges > 0 || c.input.waits || c.admission == admissionWaiting || c.readCharge > 0 || c.throttled()
}

// checkPause reports whether the connection must not accept another request now: it has too many unsent bytes or exchanges, the
// handler has paused it or has a step to take, or it is draining in order to change loops (move.go). It updates c.paused and counts each
// new pause.
func (c *Conn) checkPause() bool {
	o := &c.loop.server.options
	now := pauseNone
	if c.outboundBytes > o.OutboundBytesMax {
		now = pauseOutbound
	} else if c.exchanges >= exchangesMax {
		now = pauseExchanges
	}

	if now != c.paused {
		c.paused = now
		switch now {
		case pauseOutbound:
			c.loop.server.metrics.PausesOutbound.Add(1)
		case pauseExchanges:
			c.loop.server.metrics.PausesExchanges.Add(1)
		}
	}

	// A draining connection still finishes its partial frame, because it cannot move with one.
	return now != pauseNone || c.handlerPaused || c.nextStep != nil || (c.draining && !c.asm.gathering())
}
