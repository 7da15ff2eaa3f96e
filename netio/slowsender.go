package netio

import (
	"cmp"
	"slices"
	"time"
)

// A frame is charged to the budget before its bytes arrive, so a few slow senders could hold the whole budget. While any
// connection is waiting for the budget, each slow frame therefore needs a permit, and permits are limited to half of the soft
// limit. A frame without a permit is parked: it keeps only the bytes received so far, outside the budget, and is not read until
// it gets a permit. A sender that is still making progress is closed, after SlowTimeout, only if there is no room left to park
// it either, or if its frame alone exceeds the limit of permits. Options.ShedSlowFrames closes it at once.
//
// A waiting frame shows whether it is slow only once it is admitted. At slowFrameAge for each, the last of many would wait for
// many seconds. So with Options.ShedSlowFrames, once the permits have run out, a short pause already makes a frame slow.
//
// The budget (budget.go) limits a server's bytes in flight. New reads must fit below its soft limit, and the rest up to its hard
// limit is kept for partial frames. queued counts the connections that wait for bytes; Metrics.ConnectionsWaiting includes the parked
// ones too. Loop.receiving holds the connections with a partial frame, ordered by their last progress.

const (
	slowFrameAge   = 500 * time.Millisecond // a frame is slow if it takes longer, not counting its wait for the budget
	slowSenderPoll = 250 * time.Millisecond

	shedPoll    = 50 * time.Millisecond  // the longest interval between sweeps with Options.ShedSlowFrames
	queueTime   = 150 * time.Millisecond // how long it should take to try all waiting frames
	patienceMin = 10 * time.Millisecond  // a shorter pause says nothing about a sender
)

// awaitsPeer reports whether the frame in asm is waiting for the peer to send, and not for the server to read.
func (c *Conn) awaitsPeer() bool {
	return c.admission != admissionWaiting && !c.socket.readable && c.paused == pauseNone
}

// receivingSince returns when the frame in asm began, or when the budget last parked or resumed it if that is later.
func (c *Conn) receivingSince() Instant { return max(c.frameBegan, c.admittedAt) }

// sendsSlowly reports whether the frame in asm has taken too long, or has paused for patience plus two round trips with no input
// waiting in the kernel. The pause is compared twice so that a short one costs no system call.
func (c *Conn) sendsSlowly(now time.Time, patience time.Duration) bool {
	if c.receivingSince().Age(now) >= slowFrameAge {
		return true
	}
	pause := c.receiving.at.Age(now)
	return pause >= patience && pause >= patience+2*c.socket.roundTrip() && !c.socket.hasInput()
}

// patience returns for how long a frame may pause, so that all waiting frames get their turn within queueTime. It is slowFrameAge,
// the most, unless the server sheds slow frames and partial frames are waiting. neededPeak is the most that the waiting partial
// frames have asked for since none waited, and heldBytes is what they are charged already.
func (b *budget) patience() time.Duration {
	if !b.shedsSlow || b.queued.Load() == 0 {
		return slowFrameAge
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	if b.neededPeak == 0 {
		return slowFrameAge
	}

	least := patienceMin
	if b.parkedBytes == 0 { // Those that wait may all be fast, so allow for a retransmission.
		least = slowFrameAge / 2
	}
	fraction := float64(b.hard.Load()-b.heldBytes-b.permitBytes) / float64(b.neededPeak) // of the queue that is admitted at a time
	return min(max(time.Duration(fraction*float64(queueTime)), least), slowFrameAge)
}

// watchSlowFrames schedules the next sweep for slow frames on a server that sheds them. The general sweep is too rare for that.
func (l *Loop) watchSlowFrames(now time.Time) {
	if b := l.server.budget; b.shedsSlow && l.receiving.first != nil {
		l.timer.shed = earlier(l.timer.shed, now.Add(min(b.patience()/4, shedPoll)))
		l.timer.arm()
	}
}

func (c *Conn) restartStallTimer(now time.Time) {
	c.asm.stallMark = int32(c.asm.received())
	c.loop.receiving.touch(&c.receiving, c, now)
}

// sweepStalledFrames closes connections whose peer has stalled in the middle of a frame, but only while memory is short. A frame
// has stalled if it has grown by less than progressBytes per SlowTimeout, measured over StallTimeout.
func (l *Loop) sweepStalledFrames(now time.Time) {
	stall := l.server.options.StallTimeout
	least := max(1, int(progressBytes*stall.Seconds()/l.server.options.SlowTimeout.Seconds())) // A short timeout asks for no higher rate.
	for c := l.receiving.expired(now, stall); c != nil; c = l.receiving.expired(now, stall) {
		if !c.awaitsPeer() || l.server.metrics.ConnectionsWaiting.Load() == 0 || c.asm.received()-int(c.asm.stallMark) >= least {
			c.restartStallTimer(now)
			continue
		}
		l.logClose(c, "stalled frame while memory is short")
		l.reset(c, CauseStalled)
	}
}

// sweepSlowFrames parks or closes slow frames while other connections wait for the budget. The oldest frames get the permits and are
// closed last. Frames within Options.SmallFrameBytes are left alone, since they are read regardless of the budget. Closing stops as
// soon as nobody waits.
func (l *Loop) sweepSlowFrames(now time.Time) {
	b := l.server.budget
	o := &l.server.options
	if b.queued.Load() == 0 {
		return
	}

	var slow []*Conn
	patience := b.patience()
	for n := l.receiving.first; n != nil; n = n.next {
		if c := n.conn; c.awaitsPeer() && c.asm.size > o.SmallFrameBytes && c.sendsSlowly(now, patience) {
			slow = append(slow, c)
		}
	}

	slices.SortFunc(slow, func(x, y *Conn) int { return cmp.Compare(x.receivingSince(), y.receivingSince()) })
	// Give each frame a permit or park it. Those that remain in slow are the ones to close.
	slow = slices.DeleteFunc(slow, func(c *Conn) bool {
		if b.permit(c) {
			return int64(c.asm.size) <= b.permitBytesMax() // A larger frame blocks others even with a permit.
		}
		return c.park()
	})

	for _, c := range slices.Backward(slow) {
		if b.queued.Load() > 0 && (o.ShedSlowFrames || c.receivingSince().Age(now) >= o.SlowTimeout) {
			l.logClose(c, "slow frame while memory is short")
			l.reset(c, CauseStalled)
		}
	}
}

// shedIfSlow parks or closes a slow frame that has filled its buffer and gets no permit, and reports whether it did. It does so
// only with Options.ShedSlowFrames. In the budget's queue the frame would keep its bytes, and no sweep could take them.
func (c *Conn) shedIfSlow() bool {
	l := c.loop
	if !l.server.options.ShedSlowFrames || c.receivingSince().Age(l.now()) < slowFrameAge || l.server.budget.permit(c) {
		return false
	}
	if !c.park() {
		l.logClose(c, "slow frame while memory is short")
		l.reset(c, CauseStalled)
	}
	return true
}

// park releases the frame's budget and moves c to the parked queue. It reports whether there was room to park it. The frame keeps
// only what it has received, and admissionWaiting stops all reading until the budget grants its whole size.
func (c *Conn) park() bool {
	s := c.loop.server
	if !s.budget.park(c, int64(c.asm.size), int64(c.asm.received())) {
		return false
	}

	c.asm.shrink(s.options.Pool)
	s.budget.release(c.bodyCharge)
	c.bodyCharge = 0
	c.admission = admissionWaiting
	c.noteParked()
	return true
}

func (b *budget) permitBytesMax() int64 { return b.soft / 2 }

// permitRoom returns the limit of all permits. A server that sheds deducts what waiting frames hold, or they and the frames with
// a permit could fill the budget, and nobody would be admitted. b.mu must be held.
func (b *budget) permitRoom() int64 {
	if b.shedsSlow {
		return b.permitBytesMax() - b.heldBytes/2
	}
	return b.permitBytesMax()
}

// permit reports whether the frame of c has a permit, and acquires one if possible. Parked frames come first. While the permits
// exceed their room, c loses its own, unless that is the only one. c must not be queued.
func (b *budget) permit(c *Conn) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if own := int64(c.wait.permitBytes); b.permitBytes > max(own, b.permitRoom()) { // The room has shrunk since it was given.
		b.permitBytes -= own
		c.wait.permitBytes = 0
	}
	if c.wait.permitBytes > 0 {
		return true
	}
	return b.parked.first == nil && b.takePermit(c, int64(c.asm.size))
}

// takePermit acquires a permit if it fits. If no permit is outstanding, a frame of any size gets one, so that none starves.
func (b *budget) takePermit(c *Conn, size int64) bool {
	if b.permitBytes > 0 && b.permitBytes+size > b.permitRoom() {
		return false
	}
	b.permitBytes += size
	c.wait.permitBytes = int32(size)
	return true
}

// park is the budget's part of Conn.park. It queues c for its whole frame of size bytes, or returns false if the received bytes
// would take the parked frames above a quarter of the hard limit.
func (b *budget) park(c *Conn, size, received int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.parkedBytes+received > b.hard.Load()/4 {
		return false
	}

	b.parkedBytes += received
	c.wait.need = int32(size)
	c.wait.parkedBytes = int32(received)
	b.push(c, &b.parked)
	b.metrics.PausesInflight.Add(1)
	b.unpark() // Permits may have been returned since the caller checked. The caller's release runs admit.
	return true
}

// unpark gives free permits to parked frames, which then queue for the budget like any other partial frame.
func (b *budget) unpark() {
	for c := b.parked.first; c != nil && b.takePermit(c, int64(c.wait.need)); c = b.parked.first {
		b.remove(c)
		b.push(c, &b.begun)
	}
}
