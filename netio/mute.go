package netio

import (
	"slices"
	"time"
)

// The shortest and longest interval between checks of the muted connections.
const (
	unmuteMin = 5 * time.Millisecond
	unmuteMax = time.Second
)

// Mute stops reading requests from the connection for d, or longer if it is already muted for longer. Requests that were
// already read are still delivered, and a partial frame is read to its end, so a muted connection holds no memory. Replies are
// sent as usual. If the peer has stopped sending, the connection is read anyway, so that its close is not delayed.
// It returns by how much the mute has become longer.
func (c *Conn) Mute(d time.Duration) (added time.Duration) {
	if d <= 0 || c.phase == phaseClosed {
		return 0
	}
	l := c.loop
	if !c.muted() {
		l.muted = append(l.muted, c)
		l.server.metrics.ConnectionsMuted.Add(1)
	}

	now := InstantOf(l.now())
	from := max(c.mutedUntil, now)
	c.mutedUntil = max(from, now+Instant(d))
	l.timer.unmuteIn(d)
	return time.Duration(c.mutedUntil - from)
}

func (c *Conn) muted() bool { return c.mutedUntil != 0 }

// deafened reports whether muting currently prevents reading from the connection.
func (c *Conn) deafened() bool {
	return c.muted() && c.socket.peer == peerSending && !c.asm.gathering()
}

func (t *timer) unmuteIn(d time.Duration) {
	t.unmute = earlier(t.unmute, time.Now().Add(min(max(d, unmuteMin), unmuteMax)))
	t.arm()
}

// unmute resumes reading from the connections whose mute has expired.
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
