package netio

import (
	"slices"
	"time"
)

// Muted connections are looked at no more and no less often than this.
const (
	unmuteMin = 5 * time.Millisecond
	unmuteMax = time.Second
)

// Mute lets no more requests be read from the connection for d or, where it is muted for longer already, for that long. What
// was read still comes to the handler, and a frame that has begun to arrive is read to its end, so that a muted connection
// holds no memory; answers go out as ever. A peer that sends no more is not kept waiting for its close.
func (c *Conn) Mute(d time.Duration) {
	if d <= 0 || c.phase == phaseClosed {
		return
	}
	l := c.loop
	if !c.muted() {
		l.muted = append(l.muted, c)
		l.server.metrics.ConnectionsMuted.Add(1)
	}
	c.mutedUntil = max(c.mutedUntil, InstantOf(l.now().Add(d)))
	l.timer.unmuteIn(d)
}

func (c *Conn) muted() bool { return c.mutedUntil != 0 }

// deafened tells whether nothing is read because the connection is muted.
func (c *Conn) deafened() bool {
	return c.muted() && c.socket.peer == peerSending && !c.asm.gathering()
}

func (t *timer) unmuteIn(d time.Duration) {
	t.unmute = earlier(t.unmute, time.Now().Add(min(max(d, unmuteMin), unmuteMax)))
	t.arm()
}

// unmute lets those be read again whose time is over.
func (l *Loop) unmute(now time.Time) {
	next := unmuteMax
	l.muted = slices.DeleteFunc(l.muted, func(c *Conn) bool {
		if left := -c.mutedUntil.Age(now); left > 0 && c.phase != phaseClosed {
			next = min(next, left)
			return false
		}
		c.mutedUntil = 0
		l.server.metrics.ConnectionsMuted.Add(-1)
		l.markDirty(c)
		return true
	})
	l.timer.unmute = time.Time{}
	if len(l.muted) > 0 {
		l.timer.unmuteIn(next)
	}
}
