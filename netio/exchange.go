package netio

import (
	"time"

	"millrace/perf"
)

// The frame of an exchange is charged to the budget, the server's limit on bytes in flight (budget.go). Conn.deliver calls OnFrame,
// and drops the frame afterwards unless the exchange is retained and still open. A finished exchange stays in its connection's order
// until the loop next pumps the connection, which markDirty asks for.

// Exchange is one request and the slot for its reply in the connection's reply order. It is pooled, so neither it nor its Frame
// may be used once it is finished and OnFrame has returned. After OnFrame, the loop may lend an exchange to another goroutine,
// which may call Charge, ChargeReply, Uncharge, UnchargeReply and Discard until it hands the exchange back.
type Exchange struct {
	Conn     *Conn
	Frame    []byte    // the bytes after the head; see Handler.OnFrame for how long they live
	Kind     byte      // the first byte of the head, for protocols that put a packet type there
	Began    time.Time // when the first bytes of the frame were read
	Received time.Time // when the frame was complete

	// Preferred gives a large reply more of a busy loop, at the expense of its input. The handler may set it before Reply.
	Preferred bool
	// Waited is how long the reply has waited while the loop served other connections.
	Waited time.Duration

	// These fields belong to the handler, for use in OnSent.
	Answered time.Time
	Notes    [3]int64
	Tell     bool // call OnSent even if the reply is written immediately

	next        *Exchange
	owned       *perf.Buffer // holds Frame; nil when Frame lies in the loop's chunk
	reply       *perf.Buffer
	stream      streaming
	builder     Builder
	reason      string // passed to Close
	charge      int64  // bytes in flight
	replyCharge int64  // see ChargeReply
	status      exchangeStatus
	fresh       bool // OnFrame has not returned
	kept        bool // Retain was called
}

type exchangeStatus uint8

const (
	exchangeFree exchangeStatus = iota
	exchangeOpen
	exchangeReplied
	exchangeDropped
	exchangeCloses
)

// Retain keeps Frame valid after OnFrame returns, until the exchange is finished. It may only be called within OnFrame. It
// copies the frame unless that already has its own buffer.
func (x *Exchange) Retain() {
	if !x.fresh {
		panic("netio: Retain after OnFrame returned")
	}
	x.kept = true
	if x.owned != nil {
		return
	}
	x.owned = x.Conn.loop.server.options.Pool.Get(len(x.Frame))
	x.owned.B = append(x.owned.B, x.Frame...)
	x.Frame = x.owned.B
}

// Discard declares that Frame[:n] will not be read again. A very large frame frees that memory at once, so a handler
// that copies from it does not hold the bytes twice. They stay counted as in flight.
func (x *Exchange) Discard(n int) { x.owned.Discard(n) }

// Charge counts n more bytes against InflightBytesMax until x is finished. If they do not fit, it counts nothing and returns
// false; the handler must then manage without the memory or wait for it.
func (x *Exchange) Charge(n int64) bool {
	x.mustBeOpen()
	if n < 0 || !x.Conn.loop.server.budget.take(n, x.Conn.loop.server.budget.requestsMax()) {
		return false
	}
	x.charge += n
	return true
}

// ChargeReply is Charge for a reply that may take long to build. Those bytes keep no request from being read.
func (x *Exchange) ChargeReply(n int64) bool {
	x.mustBeOpen()
	if n < 0 || !x.Conn.loop.server.budget.takeForReply(n) {
		return false
	}
	x.replyCharge += n
	return true
}

// UnchargeReply releases all that ChargeReply has counted.
func (x *Exchange) UnchargeReply() {
	x.mustBeOpen()
	x.Conn.loop.server.budget.releaseReply(x.replyCharge)
	x.replyCharge = 0
}

// releaseCharges returns all that x holds of the budget.
func (x *Exchange) releaseCharges() {
	b := x.Conn.loop.server.budget
	b.release(x.charge)
	b.releaseReply(x.replyCharge)
	x.charge, x.replyCharge = 0, 0
}

// First reports whether x is the connection's oldest exchange, so that all its other replies are waiting for x.
func (x *Exchange) First() bool { return x.Conn.open.first == x && x.Conn.sending.first == nil }

// Uncharge releases n bytes that Charge counted.
func (x *Exchange) Uncharge(n int64) {
	x.mustBeOpen()
	if n < 0 || n > x.charge {
		panic("netio: more bytes uncharged than charged")
	}
	x.charge -= n
	x.Conn.loop.server.budget.release(n)
}

// Forget releases Frame and all in-flight bytes of x before x is finished. Use it for an exchange that has parsed its frame and
// will wait a long time, so that a few such exchanges do not exhaust the budget for everyone else.
func (x *Exchange) Forget() {
	x.mustBeOpen()
	x.releaseCharges()
	x.kept = false
	if !x.fresh {
		x.dropFrame()
	}
}

// Reply finishes x with a complete frame, including its head, and takes ownership of b. The reply is sent after those of all earlier
// exchanges on the connection. The request's bytes are released from the budget. If the connection is closed or closing, b is
// released and x is dropped.
func (x *Exchange) Reply(b *perf.Buffer) {
	x.mustBeOpen()
	if x.Conn.Closed() {
		b.Release()
		x.finish(exchangeDropped)
		return
	}
	x.reply = b
	x.Conn.outboundBytes += int64(b.Len())
	x.Conn.loop.server.metrics.OutboundBytes.Add(int64(b.Len()))
	x.finish(exchangeReplied)
}

// Drop finishes x without a reply.
func (x *Exchange) Drop() {
	x.mustBeOpen()
	x.finish(exchangeDropped)
}

// Close finishes x by closing the connection instead of replying. The replies of earlier exchanges are awaited and sent; those
// of later ones are not. No further requests are read.
func (x *Exchange) Close(reason string) {
	x.mustBeOpen()
	x.reason = reason
	x.Conn.enter(phaseFinishing)
	x.finish(exchangeCloses)
}

func (x *Exchange) mustBeOpen() {
	if x.status != exchangeOpen {
		panic("netio: exchange used after it was finished")
	}
}

// finish releases the request's charge and frame, and leaves x in the connection's order for the next pump. While OnFrame runs,
// the frame stays, and deliver drops it afterwards.
func (x *Exchange) finish(s exchangeStatus) {
	c := x.Conn
	x.status = s
	x.releaseCharges()
	if !x.fresh {
		x.dropFrame()
	}

	if c.released() {
		// The connection has abandoned its exchanges, so this is the last reference to x, unless OnFrame is still running.
		if !x.fresh {
			c.loop.freeExchange(x)
		}
		return
	}
	c.loop.markDirty(c)
}

func (x *Exchange) dropFrame() {
	x.Frame = nil
	x.owned.Release()
	x.owned = nil
}

// queue is a list of exchanges linked through next.
type queue struct{ first, last *Exchange }

func (q *queue) push(x *Exchange) {
	x.next = nil
	if q.last == nil {
		q.first = x
	} else {
		q.last.next = x
	}
	q.last = x
}

func (q *queue) pop() *Exchange {
	x := q.first
	q.first = x.next
	if q.first == nil {
		q.last = nil
	}
	x.next = nil
	return x
}
