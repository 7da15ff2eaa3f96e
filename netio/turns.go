package netio

import (
	"time"

	"millrace/internal/fair"
	"millrace/internal/invariant"
)

// A loop works in rounds, and polls between two of them. In a round it reads Thresholds.RoundBytes from all its connections together,
// and sends outputPerInput times as much. While a round has bytes left, a connection is served when its event comes. After that it
// joins the waitlist of its direction, and its bytes stay in the kernel or in its replies. The next rounds serve the waitlist by the rule
// of fair.Queue: who has lately moved least goes first, but nobody waits more than twice as long as in order of arrival.
// docs/overload.md says what clients see of it.
//
// Invariants:
//
//   - A connection in a waitlist is served only from there, and a wake-up is pending while a waitlist is not empty. The exception is
//     the last bytes of a peer that has hung up.
//   - All that a turn moves counts against its round, or against the next ones.
//   - The time in a waitlist is the server's. It never counts towards a timeout, or as the peer's slowness.

const (
	// outputPerInput lets consumers that are behind gain on producers, and leaves those a share beside any number of consumers.
	outputPerInput = 4
	// preferredDiscount divides the bytes of a reply with Exchange.Preferred.
	preferredDiscount = 4
	// frameCost is what a frame or a turn counts besides its bytes.
	frameCost = 1 << 10
)

// waitlist holds the connections that wait to be read, or those that wait to send.
type waitlist struct {
	waiting fair.Queue[waitingConn]
	left    int   // the bytes that remain of the round
	serving *Conn // whose turn it is
	began   int   // left, when that turn began
}

type waitingConn struct {
	conn  *Conn
	since Instant
	reply *Exchange // If not nil, the turn is for building its reply, and not for the socket.
}

// weight returns how many bytes of the reply count as one.
func (x *Exchange) weight() int {
	if x.Preferred {
		return preferredDiscount
	}
	return 1
}

// account is a connection's standing in one direction.
type account struct {
	usage fair.Usage
	waits bool // in the waitlist
}

func newWaitlist(roundBytes int) waitlist {
	return waitlist{waiting: fair.Queue[waitingConn]{Turn: int64(roundBytes)}, left: roundBytes}
}

// admits reports whether c may move bytes now.
func (w *waitlist) admits(c *Conn) bool {
	return w.left > 0 && (w.serving == c || w.waiting.Len() == 0)
}

// taken returns the bytes of the current turn.
func (w *waitlist) taken() int { return w.began - w.left }

// charge counts bytes against the round and against a connection.
func (w *waitlist) charge(s *account, bytes int) {
	w.left -= bytes
	w.waiting.Charge(&s.usage, bytes)
}

// ChargeInput counts bytes as input of c. A handler adds what a request has grown by, such as by decompression, since that is what
// the loop works on and what it has to send to readers.
func (c *Conn) ChargeInput(bytes int) {
	c.loop.input.charge(&c.input, bytes)
}

// ChargeWork counts bytes that were decoded elsewhere for a reply as output of c. That gives c later turns, and shortens no round.
func (c *Conn) ChargeWork(bytes int) {
	c.loop.output.waiting.Charge(&c.output.usage, bytes) //path: loops: decoding is charged
}

// chargeOutput counts bytes that were sent of the first reply.
func (c *Conn) chargeOutput(bytes int) {
	x := c.sending.first
	c.loop.output.charge(&c.output, bytes/x.weight())
}

// join queues c for a turn, unless it waits already. The poller is edge-triggered, and would not report again what c has left undone.
func (w *waitlist) join(c *Conn, s *account) {
	if w.serving == c {
		w.serving = nil
	}
	if !s.waits {
		s.waits = true
		w.waiting.Push(waitingConn{conn: c, since: InstantOf(c.loop.now())}, &s.usage)
		c.loop.wakeSelf()
	}
}

// awaitInputTurn makes c wait until it may be read again.
func (c *Conn) awaitInputTurn() {
	c.loop.input.join(c, &c.input) //path: loops: input waits for its turn
}

// awaitOutputTurn makes c wait until it may send again.
func (c *Conn) awaitOutputTurn() {
	c.loop.output.join(c, &c.output) //path: loops: output waits for its turn
}

// WaitsForTurn reports whether input of c waits while the loop serves other connections.
func (c *Conn) WaitsForTurn() bool { return c.input.waits }

func (c *Conn) awaitsTurn() bool { return c.input.waits || c.output.waits }

// beginRound serves the waitlists as far as a new round allows. Output goes first, since clients wait for it before they ask for more.
func (l *Loop) beginRound() {
	l.serveWaitlist(&l.output, (*Conn).takeOutputTurn)
	l.serveWaitlist(&l.input, (*Conn).takeInputTurn)
}

// serveWaitlist begins a round of one direction.
func (l *Loop) serveWaitlist(w *waitlist, take func(c *Conn, waited time.Duration)) {
	round := int(w.waiting.Turn)
	w.left = round + min(w.left, 0) // What earlier rounds have overdrawn counts, or large frames would get more.

	for w.left > 0 && w.waiting.Len() > 0 {
		next := w.waiting.Pop()
		w.began = w.left
		if next.reply != nil {
			next.reply.build()
		} else {
			w.serving = next.conn
			take(next.conn, next.since.Age(l.now()))
			l.pump(next.conn)
			w.serving = nil
			w.left -= frameCost
		}
		w.waiting.EndTurn(w.taken())
		l.pumpDirty()
	}
	if w.waiting.Len() > 0 {
		l.wakeSelf()
	}
}

// checkNobodyStarves is called at the end of an event.
func (l *Loop) checkNobodyStarves() {
	l.mu.Lock()
	defer l.mu.Unlock()
	invariant.Check(l.woken || !l.hasWaiters(), "connections wait for a round that nothing will begin")
}

func (l *Loop) hasWaiters() bool { return l.input.waiting.Len()+l.output.waiting.Len() > 0 }

// takeInputTurn ends a wait in the waitlist, and deducts it from the time that the sender has taken for a partial frame. A request that
// was begun goes on first.
func (c *Conn) takeInputTurn(waited time.Duration) {
	c.input.waits = false
	if c.frameBegan != 0 {
		now := InstantOf(c.loop.now())
		c.frameBegan = min(c.frameBegan+Instant(waited), now)
		c.admittedAt = min(c.admittedAt+Instant(waited), now)
	}
	c.takeStep()
}

// takeOutputTurn ends a wait in the waitlist, and notes it in the replies that are to be sent.
func (c *Conn) takeOutputTurn(waited time.Duration) {
	c.output.waits = false
	for x := c.sending.first; x != nil; x = x.next {
		x.Waited += waited
	}
}
