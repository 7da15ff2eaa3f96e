package netio

import (
	"crypto/x509"
	"net/netip"
	"time"

	"millrace/perf"
)

// Conn is one connection. Its methods, and State, may only be used on its loop. It stays usable after
// OnClose, for the exchanges that are finished later.
//
// An idle connection is little more than this struct, so small fields stand together.
//
// Two state machines decide what a connection does: phase for this end, and peerState, in the socket, for the other.
type Conn struct {
	// State belongs to the handler.
	State any

	loop     *Loop
	id       uint64
	socket   socket
	address  netip.AddrPort
	listener *Listener

	handshake   *handshake // set until TLS is established; the handler does not know the connection before
	certificate *x509.Certificate

	// Inbound. Bytes wait in three places: the kernel, stash (read, not looked at) and asm (part of a frame).
	asm         assembler
	stash       *perf.Buffer
	stashOffset int32
	readCharge  int32 // granted for the next read; at most chunkBytes
	bodyCharge  int64 // bytes in flight for asm

	// Outbound: exchanges in the order of their requests, first those whose replies are being sent, then
	// those from the first unfinished one on.
	sending       queue
	sentBytes     int // of the first in sending
	open          queue
	exchanges     int // in both
	outboundBytes int64
	takenBytes    int64 // of replies, by the socket, since the connection was opened

	frameBegan Instant // when the first bytes of the frame in asm were read; zero: there are none
	admittedAt Instant // when the budget last let a frame go on that had to wait

	idle, slow, receiving ageNode
	wait                  waitNode

	phase         phase
	closeCause    Cause
	admission     admission
	paused        pause
	held          bool // by Pause
	halfCloseTold bool // OnHalfClose was called

	dirty      bool // in loop.dirty
	ready      bool // in loop.ready
	coalescing bool // in loop.coalescing
	pumping    bool // in Loop.pump

	frameBytesMax int32         // 0: the server's limit alone
	mutedUntil    Instant       // zero: not in loop.muted
	hold          time.Duration // for which it is muted as soon as it is open
}

// phase is how far this end of a connection is from closed. It only moves forward, and may skip steps.
type phase uint8

const (
	phaseServing   phase = iota // reads and answers requests
	phaseFinishing              // answers the requests it has read: the server stops, or an exchange will close it
	phaseFlushing               // sends the replies in sending and accepts no others
	phaseLingering              // has sent a FIN, and discards input until the peer has all replies
	phaseClosed
)

func (c *Conn) enter(p phase) { c.phase = max(c.phase, p) }

// released tells whether the connection has freed all it held; its open exchanges belong to the handler alone.
func (c *Conn) released() bool { return c.phase >= phaseLingering }

// admission is a connection's standing with the budget.
type admission uint8

const (
	admissionNone    admission = iota
	admissionWaiting           // in one of the budget's lines
	admissionGranted           // the frame in asm was admitted above the soft limit and needs no more
)

// pause is why a connection is not read.
type pause uint8

const (
	pauseNone pause = iota
	pauseOutbound
	pauseExchanges
)

// Loop returns the loop that the connection lives on.
func (c *Conn) Loop() *Loop { return c.loop }

// ID is unique in the life of the server.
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

// FrameBytesMax returns what SetFrameBytesMax was given last.
func (c *Conn) FrameBytesMax() int { return int(c.frameBytesMax) }

// Closed tells whether the connection is closed or about to be: replies given from now on are not sent.
func (c *Conn) Closed() bool { return c.phase >= phaseFlushing }

// ServerOutboundBytes returns the bytes of replies of all connections that wait for their turn or for their
// peers. Whoever makes large replies keeps them small while this is large.
func (c *Conn) ServerOutboundBytes() int64 { return c.loop.server.metrics.OutboundBytes.Load() }

// OutboundBytes returns the bytes of replies that wait for their turn or for the peer. A handler that
// answers late may look at it before it makes another large reply.
func (c *Conn) OutboundBytes() int64 { return c.outboundBytes }

// TakenBytes returns the bytes of replies that the socket has taken since the connection was opened. A handler that
// makes large replies may let them grow with it: a peer that never reads has them made for nothing.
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

// end makes the connection close once its finished replies are out. Exchanges that are still open are let
// go of: the handler finishes them to no effect.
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

// advance moves replies whose turn has come to sending.
func (c *Conn) advance() {
	for x := c.open.first; x != nil && x.status != exchangeOpen && !c.Closed(); x = c.open.first {
		if x.fresh && x.status != exchangeReplied {
			return // OnFrame is still at it: it may not be freed yet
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

// owed tells whether the peer has something coming, so that it is not idle.
func (c *Conn) owed() bool {
	return c.exchanges > 0 || c.admission == admissionWaiting || c.readCharge > 0 || c.muted()
}

// stopped tells, and counts, why no further request may be taken; pauseNone when one may.
func (c *Conn) stopped() bool {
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
	return now != pauseNone || c.held
}
