package netio

import (
	"cmp"
	"slices"
	"time"
)

// A frame is charged ahead of its bytes, so a few slow senders could hold the whole budget. While somebody waits for it,
// each slow frame therefore needs a permit, and permits cover half of the soft limit. A frame without one is parked: it
// keeps only the bytes that have arrived, outside the budget, and is not read until it is its turn for a permit. Only
// where parked frames have no room left either is a sender that makes progress closed, after SlowTimeout.

const (
	slowFrameAge   = 500 * time.Millisecond // a frame is slow if it takes longer, not counting its wait for the budget
	slowSenderPoll = 250 * time.Millisecond
)

// awaitsPeer reports whether it is the peer's fault that the frame in asm does not grow.
func (c *Conn) awaitsPeer() bool {
	return c.admission != admissionWaiting && !c.socket.readable && c.paused == pauseNone
}

func (c *Conn) receivingSince() Instant { return max(c.frameBegan, c.admittedAt) }

// sweepStalledFrames closes the peers that could send and do not, while memory is short.
func (l *Loop) sweepStalledFrames(now time.Time) {
	stall := l.server.options.StallTimeout
	for c := l.receiving.expired(now, stall); c != nil; c = l.receiving.expired(now, stall) {
		if !c.awaitsPeer() || l.server.metrics.ConnectionsWaiting.Load() == 0 {
			l.receiving.touch(&c.receiving, c, now)
			continue
		}
		l.logClose(c, "stalled frame while memory is short")
		l.reset(c, CauseStalled)
	}
}

// sweepSlowFrames gets slow frames out of the way of those who wait. The oldest get the permits, and are closed last.
func (l *Loop) sweepSlowFrames(now time.Time) {
	b, o := l.server.budget, &l.server.options
	if b.queued.Load() == 0 {
		return
	}
	var slow []*Conn
	for n := l.receiving.first; n != nil; n = n.next {
		if c := n.conn; c.awaitsPeer() && c.asm.size > o.SmallFrameBytes && c.receivingSince().Age(now) >= slowFrameAge {
			slow = append(slow, c)
		}
	}
	slices.SortFunc(slow, func(x, y *Conn) int { return cmp.Compare(x.receivingSince(), y.receivingSince()) })
	slow = slices.DeleteFunc(slow, func(c *Conn) bool {
		if b.permit(c) {
			return int64(c.asm.size) <= b.permitBytesMax() // a larger frame is in the way even with its permit
		}
		return c.park()
	})
	for _, c := range slices.Backward(slow) {
		if b.queued.Load() > 0 && c.receivingSince().Age(now) >= o.SlowTimeout {
			l.logClose(c, "slow frame while memory is short")
			l.reset(c, CauseStalled)
		}
	}
}

// park trades the frame's charge for a place in the parked line, and reports whether there was room.
func (c *Conn) park() bool {
	s := c.loop.server
	if !s.budget.park(c, int64(c.asm.size), int64(c.asm.received())) {
		return false
	}
	c.asm.shrink(s.options.Pool)
	s.budget.release(c.bodyCharge)
	c.bodyCharge, c.admission = 0, admissionWaiting
	return true
}

func (b *budget) permitBytesMax() int64 { return b.soft / 2 }

// permit reports whether the frame of c, which does not wait, has a permit or gets one now.
func (b *budget) permit(c *Conn) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return c.wait.permitBytes > 0 || b.parked.first == nil && b.takePermit(c, int64(c.asm.size))
}

// takePermit gives a frame of any size the only permit, so that each has its turn.
func (b *budget) takePermit(c *Conn, size int64) bool {
	if b.permitBytes > 0 && b.permitBytes+size > b.permitBytesMax() {
		return false
	}
	b.permitBytes += size
	c.wait.permitBytes = int32(size)
	return true
}

func (b *budget) park(c *Conn, size, received int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.parkedBytes+received > b.hard.Load()/4 {
		return false
	}
	b.parkedBytes += received
	c.wait.need, c.wait.parkedBytes = int32(size), int32(received)
	b.push(c, &b.parked)
	b.metrics.PausesInflight.Add(1)
	b.unpark() // permits may have come back since the caller looked; its release admits
	return true
}

// unpark gives the free permits to parked frames, which then wait for their bytes like any begun frame.
func (b *budget) unpark() {
	for c := b.parked.first; c != nil && b.takePermit(c, int64(c.wait.need)); c = b.parked.first {
		b.remove(c)
		b.push(c, &b.begun)
	}
}
