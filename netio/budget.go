package netio

import (
	"sync"
	"sync/atomic"

	"millrace/internal/hotpath"
)

// The budget enforces Options.InflightBytesMax for a whole server. A connection charges what it reads (conn_read.go), and an
// exchange releases it. A grant is the bytes that a queued connection asked for. While others wait, a frame that arrives slowly
// needs a permit to stay in the budget, and is otherwise parked outside it (slowsender.go). When a parked frame gets a permit,
// unpark moves it to begun. The bytes that it has received count as parked until it is granted its whole size.

// budget limits the bytes in flight across all connections. It never refuses permanently: a connection that does not fit is
// queued and later resumed on its loop.
//
// Two queues and two limits prevent deadlock. Any reader may reserve bytes up to soft. The bytes between soft and hard are kept
// for partly received frames. These are admitted smallest need first, each with everything that it still lacks, so that it can
// finish without asking again and then release its bytes. Connections without a partial frame wait until there is room below
// soft and no partial frame is queued. A frame larger than the gap between soft and hard could wait forever, so it is refused
// when its length is announced.
//
// A reply that is being built may wait for a disk. Such replies are counted apart, and together leave half of soft free, so that
// requests are read meanwhile. A reply and a request that are charged at the same instant may exceed hard by the smaller of them.
//
// Frames that arrive slowly would hold their bytes for a long time; slowsender.go keeps them from blocking others.
type budget struct {
	soft          int64
	hard          atomic.Int64
	frameBytesMax atomic.Int64 // the longest frame that is allowed
	frameFitsMax  atomic.Int64 // the longest frame that is guaranteed to be admitted eventually
	overdraft     int64        // bytes that a connection may hold unreserved; see Options.SmallFrameBytes
	shedsSlow     bool         // see Options.ShedSlowFrames
	postedMax     int          // see postedPerLoop
	metrics       *Metrics     // InflightBytes and ReplyBytes are in use, ConnectionsWaiting is the length of all queues

	queued atomic.Int64 // the combined length of begun, priority and fresh

	mu          sync.Mutex
	begun       waitQueue // waiting connections that have a partial frame
	priority    waitQueue // waiting connections with a partial frame whose senders are evidently fast; see priority.go
	fresh       waitQueue // other waiting connections
	parked      waitQueue // slow senders that wait for a permit
	parkedBytes int64     // bytes buffered by parked connections; not counted in InflightBytes
	permitBytes int64     // the sizes of the frames that have a permit
	heldBytes   int64     // what the frames in begun and priority are charged already
	neededBytes int64     // what they ask for
	neededPeak  int64     // the most that they have asked for since both were empty
	grants      uint      // counts the partial frames that were admitted
	posted      int       // grants that their loops have not run yet
}

// waitQueue is a list of connections, linked through Conn.wait. The budget's mutex guards it.
type waitQueue struct{ first, last *Conn }

// waitNode links a connection into a queue. It is guarded by the budget's mutex. Its counts fit int32 because none exceeds the
// size of a frame or chunk.
type waitNode struct {
	next, previous *Conn
	queue          *waitQueue
	need           int32 // bytes asked for; outside a queue, those granted but not yet collected by the loop
	held           int32 // its part of budget.heldBytes
	parkedBytes    int32 // this connection's part of budget.parkedBytes
	permitBytes    int32 // its part of budget.permitBytes; the loop may read it while it is not queued
}

// unaskedBytesMax is the most that one loop can charge beyond the chunk that it reserved. The excess is the room for a frame
// whose remainder is too small to be read directly.
const unaskedBytesMax = 2 * hotpath.DirectReadDefault

// postedPerLoop limits the frames that a loop is told to read in one round while there are slow senders. Every step of another
// client's request takes a round, which would otherwise grow with their number.
const postedPerLoop = 8

// newBudget keeps the gap between soft and hard wide enough for the largest frame and for what the loops can charge unasked, but
// leaves at least an eighth of bytesMax below soft. A frame that is allowed may therefore still never fit.
func newBudget(bytesMax int64, frameBytesMax, loops int, metrics *Metrics) *budget {
	slack := int64(loops) * unaskedBytesMax
	kept := min(int64(frameBytesMax)+slack, bytesMax-bytesMax/8)
	b := &budget{soft: bytesMax - kept, postedMax: loops * postedPerLoop, metrics: metrics}
	b.hard.Store(bytesMax)
	b.frameBytesMax.Store(int64(frameBytesMax))
	b.frameFitsMax.Store(kept - slack)
	return b
}

// RaiseFrameBytesMax raises Options.FrameBytesMax to n, and Options.InflightBytesMax by the same amount. Neither is ever
// lowered, since a frame that was already announced must still fit. Any goroutine may call it.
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

// canFit reports whether a frame of size bytes can ever be admitted.
func (b *budget) canFit(size int64) bool { return size <= b.frameFitsMax.Load() }

// add charges n bytes unconditionally, for data that is already in memory.
func (b *budget) add(n int64) { b.metrics.InflightBytes.Add(n) }

// requestsMax returns what replies leave of the hard limit.
func (b *budget) requestsMax() int64 { return b.hard.Load() - b.metrics.ReplyBytes.Load() }

// readsMax returns the limit for connections without a partial frame. Where replies have used up soft, they get only a part of what is
// left, since the requests that they read may have to be decompressed.
func (b *budget) readsMax() int64 {
	const readParts = 4
	replies := b.metrics.ReplyBytes.Load()
	return max(b.soft-replies, min(b.soft, b.hard.Load()-replies)/readParts)
}

// reserve acquires n bytes below the soft limit, unless a connection is queued.
func (b *budget) reserve(n int64) bool {
	return b.queued.Load() == 0 && b.take(n, b.readsMax())
}

// takeForReply acquires n bytes for a reply, if they fit.
func (b *budget) takeForReply(n int64) bool {
	for {
		replies := b.metrics.ReplyBytes.Load()
		left := b.hard.Load() - replies - n
		if left < b.soft/2 || b.metrics.InflightBytes.Exceeds(left) {
			return false
		}
		if b.metrics.ReplyBytes.CompareAndSwap(replies, replies+n) {
			return true
		}
	}
}

// releaseReply is release for bytes of takeForReply.
func (b *budget) releaseReply(n int64) {
	if n == 0 {
		return
	}
	b.metrics.ReplyBytes.Add(-n)
	b.resume()
}

// take acquires n bytes if the total stays within limit.
func (b *budget) take(n, limit int64) bool {
	if b.metrics.InflightBytes.TryAdd(n, limit) {
		return true
	}
	b.resume() // The failed attempt may briefly have hidden free room from admit.
	return false
}

// release returns n bytes to the budget and resumes the queued connections that now fit.
func (b *budget) release(n int64) {
	if n == 0 {
		return
	}
	b.metrics.InflightBytes.Add(-n)
	b.resume()
}

// resume runs admit if a connection is queued. b.mu must not be held.
func (b *budget) resume() {
	if b.queued.Load() > 0 {
		b.mu.Lock()
		b.admit()
		b.mu.Unlock()
	}
}

// queue enqueues c for need bytes. begun says that it has a partial frame. A grantTask is posted to its loop when they are granted.
// Such a frame keeps its present charge while it waits, which is noted in held.
func (b *budget) queue(c *Conn, need int64, begun bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	c.wait.need = int32(need)
	if begun {
		c.wait.held = int32(c.bodyCharge)
		b.push(c, &b.begun)
	} else {
		b.push(c, &b.fresh)
	}
	b.metrics.PausesInflight.Add(1)
	b.admit() // Bytes may have been released since the caller checked.
}

// admit grants bytes to queued connections, in order, as long as they fit: to partial frames up to the hard limit, and once none
// of those waits, to the others up to the soft limit. b.mu must be held.
func (b *budget) admit() {
	// The overdraft is what a connection has read without a reservation, in case its frame is small. Queued connections release it
	// only after they are admitted, so it must not count against them.
	hard := b.requestsMax() + b.overdraft*b.queued.Load()
	for c := b.next(); c != nil; c = b.next() {
		if b.amidSlowFrames() && b.posted >= b.postedMax {
			return
		}
		if !b.metrics.InflightBytes.TryAdd(int64(c.wait.need), hard) {
			return
		}
		b.grant(c)
		b.grants++
	}

	for c := b.fresh.first; c != nil && b.metrics.InflightBytes.TryAdd(int64(c.wait.need), b.readsMax()); c = b.fresh.first {
		b.grant(c)
	}
}

// next returns the partial frame whose turn it is, or nil. The two queues take turns, so that neither starves. Among slow senders
// so do their ends: the front lets a newcomer pass the others, and the back keeps those that are still arriving from burying anybody.
func (b *budget) next() *Conn {
	q := &b.begun
	if b.priority.first != nil && (b.grants%2 == 0 || q.first == nil) {
		q = &b.priority
	}
	if b.amidSlowFrames() && b.grants/2%2 == 1 {
		return q.last
	}
	return q.first
}

// amidSlowFrames reports whether the server sheds slow frames and has one with a permit now. b.mu must be held.
func (b *budget) amidSlowFrames() bool { return b.shedsSlow && b.permitBytes > 0 }

// partial reports whether q is a queue of partial frames that wait for nothing but bytes.
func (b *budget) partial(q *waitQueue) bool { return q == &b.begun || q == &b.priority }

// grant dequeues c, whose bytes admit has just charged, and tells its loop. They stay in c.wait.need until collect.
func (b *budget) grant(c *Conn) {
	b.remove(c)
	b.parkedBytes -= int64(c.wait.parkedBytes)
	c.wait.parkedBytes = 0
	b.posted++
	c.loop.Post((*grantTask)(c))
}

// grantRuns notes that a loop is running a posted grant. admit may have stopped at postedMax, so it gets another try.
func (b *budget) grantRuns() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.posted--
	if b.shedsSlow {
		b.admit()
	}
}

// push adds c to q and updates the counts. It goes to the end, except that begun is ordered by need, smallest first, and that
// amid slow frames a partial frame without a permit goes to the front. b.mu must be held.
func (b *budget) push(c *Conn, q *waitQueue) {
	after := q.last
	for q == &b.begun && after != nil && after.wait.need > c.wait.need {
		after = after.wait.previous
	}
	if b.partial(q) && b.amidSlowFrames() && c.wait.permitBytes == 0 {
		after = nil // Those before it may all be slow, and each takes slowFrameAge to find out.
	}

	if b.partial(q) {
		b.heldBytes += int64(c.wait.held)
		b.neededBytes += int64(c.wait.need)
		b.neededPeak = max(b.neededPeak, b.neededBytes)
	}

	c.wait.queue = q
	q.insert(c, after)
	b.metrics.ConnectionsWaiting.Add(1)
	if q != &b.parked {
		b.queued.Add(1)
	}
}

// remove takes c out of its queue and undoes the counts of push. It leaves c.wait.need. b.mu must be held.
func (b *budget) remove(c *Conn) {
	if c.wait.queue != &b.parked {
		b.queued.Add(-1)
	}
	c.wait.queue.remove(c)

	if b.partial(c.wait.queue) {
		b.heldBytes -= int64(c.wait.held)
		b.neededBytes -= int64(c.wait.need)
	}
	// The peak is the demand of those that wait, from which patience derives how long a frame may pause (slowsender.go).
	if b.next() == nil {
		b.neededPeak = 0
	}

	c.wait.queue = nil
	c.wait.held = 0
	b.metrics.ConnectionsWaiting.Add(-1)
}

// collect returns and clears the bytes granted to c. It returns 0 if c is still waiting.
func (b *budget) collect(c *Conn) int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	if c.wait.queue != nil {
		return 0
	}
	n := int64(c.wait.need)
	c.wait.need = 0
	return n
}

// leave dequeues c and releases its uncollected grant and its permit. The loop calls it when c drops its input, and when a frame
// with a permit is complete.
func (b *budget) leave(c *Conn) {
	b.mu.Lock()
	if c.wait.queue != nil {
		b.remove(c)
		c.wait.need = 0
	}

	b.parkedBytes -= int64(c.wait.parkedBytes)
	b.permitBytes -= int64(c.wait.permitBytes)
	n := int64(c.wait.need)
	c.wait = waitNode{}

	// The permit of c may now go to a parked frame.
	b.unpark()
	b.admit() // c may have been blocking the head of the queue.
	b.mu.Unlock()
	b.release(n)
}

// insert links c in behind after, or at the front if after is nil.
func (q *waitQueue) insert(c, after *Conn) {
	w := &c.wait
	w.previous = after
	if after == nil {
		w.next = q.first
		q.first = c
	} else {
		w.next = after.wait.next
		after.wait.next = c
	}
	if w.next == nil {
		q.last = c
	} else {
		w.next.wait.previous = c
	}
}

func (q *waitQueue) remove(c *Conn) {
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

// grantTask resumes a connection on its loop once the budget has admitted it.
type grantTask Conn

// RunOnLoop collects the granted bytes and has the connection read again. A partial frame gets them as the charge for all its
// rest, and its timers restart, so that the wait is not held against the sender. Otherwise they pay for the next read.
func (g *grantTask) RunOnLoop(l *Loop) {
	c := (*Conn)(g)
	l.server.budget.grantRuns()
	if c.released() {
		return // Closing has already released the grant.
	}

	n := l.server.budget.collect(c)
	c.admission = admissionNone
	switch {
	// It has a partial frame. The receiving list and watchSlowFrames find the senders that stall or are slow.
	case c.asm.gathering():
		c.bodyCharge += n
		now := l.now()
		c.admission = admissionGranted
		c.admittedAt = InstantOf(now)
		l.receiving.touch(&c.receiving, c, now)
		l.watchSlowFrames(now)
	case c.phase != phaseServing || c.checkPause():
		l.server.budget.release(n) // It will not read now, so let the next one in.
	default:
		c.readCharge += int32(n)
	}
	l.markDirty(c)
}
