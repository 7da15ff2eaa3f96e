package netio

import (
	"sync"
	"sync/atomic"
)

// budget admits bytes in flight over all connections. It never refuses for good: who does not fit waits in
// line and is resumed on its loop.
//
// Two lines and two limits keep it free of deadlock. Bytes are taken up to soft by whoever reads. What lies
// between soft and hard is kept for frames that have begun to arrive: they are admitted smallest need
// first, each with all that it lacks at once, so that it can finish without asking again; and finishing gives
// its bytes back. Connections with nothing half received wait until soft has room and no begun frame waits.
// A frame longer than the part between soft and hard could wait for ever and is refused when announced.
//
// Frames that arrive slowly would keep their bytes for long; slowsender.go keeps them out of the others' way.
type budget struct {
	soft          int64
	hard          atomic.Int64
	frameBytesMax atomic.Int64 // the longest frame that is allowed
	frameFitsMax  atomic.Int64 // the longest frame that is certain to be admitted some time
	overdraft     int64        // what a connection may hold without asking; see Options.SmallFrameBytes
	metrics       *Metrics     // InflightBytes is the amount in use, ConnectionsWaiting the length of all lines

	queued atomic.Int64 // the length of begun and fresh

	mu          sync.Mutex
	begun       line  // connections that hold a part of a frame
	fresh       line  // all others
	parked      line  // slow senders that wait for a permit
	parkedBytes int64 // of their frames, and not in InflightBytes
	permitBytes int64 // the sizes of the frames that have a permit
}

// line is a queue of connections, linked through Conn.wait. The budget's mutex guards it.
type line struct{ first, last *Conn }

// waitNode is a connection's place in a line, guarded by the budget's mutex. No number exceeds the size of a frame or chunk.
type waitNode struct {
	next, previous *Conn
	line           *line
	need           int32 // bytes asked for
	granted        int32 // bytes given and not yet taken over by the loop
	parkedBytes    int32 // its part of budget.parkedBytes
	permitBytes    int32 // its part of budget.permitBytes; the loop may read it unless the connection waits
}

// unaskedBytesMax bounds what one loop can add beyond the chunk it reserved: the room of a body that lacks
// too little to be read directly.
const unaskedBytesMax = 2 * directBytesMin

func newBudget(bytesMax int64, frameBytesMax, loops int, metrics *Metrics) *budget {
	slack := int64(loops) * unaskedBytesMax
	kept := min(int64(frameBytesMax)+slack, bytesMax-bytesMax/8)
	b := &budget{soft: bytesMax - kept, metrics: metrics}
	b.hard.Store(bytesMax)
	b.frameBytesMax.Store(int64(frameBytesMax))
	b.frameFitsMax.Store(kept - slack)
	return b
}

// RaiseFrameBytesMax raises Options.FrameBytesMax to n, and Options.InflightBytesMax by as much. Neither is ever lowered,
// since a frame that was announced must find room. Any goroutine may call it.
func (s *Server) RaiseFrameBytesMax(n int) {
	b := s.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if more := int64(n) - b.frameBytesMax.Load(); more > 0 {
		b.hard.Add(more)
		b.frameFitsMax.Add(more)
		b.frameBytesMax.Add(more)
		b.admit()
	}
}

// canFit tells whether a frame of size bytes can be admitted at all.
func (b *budget) canFit(size int64) bool { return size <= b.frameFitsMax.Load() }

// add takes n bytes that are already here, so that there is no choice.
func (b *budget) add(n int64) { b.metrics.InflightBytes.Add(n) }

// reserve takes n bytes below soft, unless somebody waits in line.
func (b *budget) reserve(n int64) bool {
	return b.queued.Load() == 0 && b.take(n, b.soft)
}

// take takes n bytes if the sum stays within limit.
func (b *budget) take(n, limit int64) bool {
	if b.metrics.InflightBytes.TryAdd(n, limit) {
		return true
	}
	b.resume() // the attempt may have made the room look smaller to admit
	return false
}

// release gives n bytes back and resumes whom that lets in.
func (b *budget) release(n int64) {
	if n == 0 {
		return
	}
	b.metrics.InflightBytes.Add(-n)
	b.resume()
}

func (b *budget) resume() {
	if b.queued.Load() > 0 {
		b.mu.Lock()
		b.admit()
		b.mu.Unlock()
	}
}

// queue puts c in line for need bytes. Its loop gets a task when they are granted.
func (b *budget) queue(c *Conn, need int64, begun bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	c.wait.need = int32(need)
	if begun {
		b.push(c, &b.begun)
	} else {
		b.push(c, &b.fresh)
	}
	b.metrics.PausesInflight.Add(1)
	b.admit() // bytes may have been released since the caller looked
}

// admit grants in order what fits.
func (b *budget) admit() {
	// What those in line have overdrawn comes back only once they are admitted, so it must not keep them out.
	hard := b.hard.Load() + b.overdraft*b.queued.Load()
	for c := b.begun.first; c != nil && b.metrics.InflightBytes.TryAdd(int64(c.wait.need), hard); c = b.begun.first {
		b.grant(c)
	}
	if b.begun.first != nil {
		return
	}
	for c := b.fresh.first; c != nil && b.metrics.InflightBytes.TryAdd(int64(c.wait.need), b.soft); c = b.fresh.first {
		b.grant(c)
	}
}

func (b *budget) grant(c *Conn) {
	b.remove(c)
	b.parkedBytes -= int64(c.wait.parkedBytes)
	c.wait.granted, c.wait.parkedBytes = c.wait.need, 0
	c.loop.Post((*grantTask)(c))
}

func (b *budget) push(c *Conn, q *line) {
	after := q.last
	for q == &b.begun && after != nil && after.wait.need > c.wait.need {
		after = after.wait.previous
	}
	c.wait.line = q
	q.insert(c, after)
	b.metrics.ConnectionsWaiting.Add(1)
	if q != &b.parked {
		b.queued.Add(1)
	}
}

func (b *budget) remove(c *Conn) {
	if c.wait.line != &b.parked {
		b.queued.Add(-1)
	}
	c.wait.line.remove(c)
	c.wait.line = nil
	b.metrics.ConnectionsWaiting.Add(-1)
}

// collect hands over what was granted to c; zero when it still waits.
func (b *budget) collect(c *Conn) int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := int64(c.wait.granted)
	c.wait.granted = 0
	return n
}

// leave takes c out of line and gives back what was granted to it, and its permit.
func (b *budget) leave(c *Conn) {
	b.mu.Lock()
	if c.wait.line != nil {
		b.remove(c)
	}
	b.parkedBytes -= int64(c.wait.parkedBytes)
	b.permitBytes -= int64(c.wait.permitBytes)
	n := int64(c.wait.granted)
	c.wait = waitNode{}
	b.unpark()
	b.admit() // c may have been what held the others up
	b.mu.Unlock()
	b.release(n)
}

// insert puts c behind after, or first if that is nil.
func (q *line) insert(c, after *Conn) {
	w := &c.wait
	w.previous = after
	if after == nil {
		w.next, q.first = q.first, c
	} else {
		w.next, after.wait.next = after.wait.next, c
	}
	if w.next == nil {
		q.last = c
	} else {
		w.next.wait.previous = c
	}
}

func (q *line) remove(c *Conn) {
	w := &c.wait
	if w.previous == nil {
		q.first = w.next
	} else {
		w.previous.wait.next = w.next
	}
	if w.next == nil {
		q.last = w.previous
	} else {
		w.next.wait.previous = w.previous
	}
	w.next, w.previous = nil, nil
}

// grantTask resumes a connection on its loop once the budget has let it in.
type grantTask Conn

// RunOnLoop implements Task.
func (g *grantTask) RunOnLoop(l *Loop) {
	c := (*Conn)(g)
	if c.released() {
		return // closing gave the grant back
	}
	n := l.server.budget.collect(c)
	c.admission = admissionNone
	switch {
	case c.asm.gathering():
		c.bodyCharge += n
		now := l.now()
		c.admission, c.admittedAt = admissionGranted, InstantOf(now)
		l.receiving.touch(&c.receiving, c, now)
	case c.phase != phaseServing || c.stopped():
		l.server.budget.release(n) // it will not read now: let the next one
	default:
		c.readCharge += int32(n)
	}
	l.markDirty(c)
}
