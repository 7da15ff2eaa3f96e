package netio

import (
	"slices"
	"time"
)

// The shortest and longest interval between checks of the throttled connections.
const (
	throttlePollMin = 5 * time.Millisecond
	throttlePollMax = time.Second
)

// Mute throttles the connection: no requests are read from it for d, or until an earlier throttle ends if that is later. Requests
// that were already read are still delivered, and a partial frame is read to its end, so that its memory is not held meanwhile.
// Replies are sent as usual. If the peer has stopped sending, the connection is read anyway, so that its close is not delayed. It
// returns by how much the throttle has become longer. Kafka's quotas use it, and the connection rate limit of an address.
func (c *Conn) Mute(d time.Duration) (added time.Duration) {
	if d <= 0 || c.phase == phaseClosed {
		return 0
	}
	l := c.loop
	if !c.throttled() {
		l.throttled = append(l.throttled, c)
		l.server.metrics.ConnectionsMuted.Add(1)
	}

	now := InstantOf(l.now())
	from := max(c.throttledUntil, now)
	c.throttledUntil = max(from, now+Instant(d))
	l.timer.pollThrottlesIn(d)
	return time.Duration(c.throttledUntil - from)
}

func (c *Conn) throttled() bool { return c.throttledUntil != 0 }

// throttleBlocksRead reports whether a throttle currently prevents reading from the connection; see Mute for the exceptions.
func (c *Conn) throttleBlocksRead() bool {
	return c.throttled() && c.socket.peer == peerSending && !c.asm.gathering()
}

func (t *timer) pollThrottlesIn(d time.Duration) {
	t.throttles = earlier(t.throttles, time.Now().Add(min(max(d, throttlePollMin), throttlePollMax)))
	t.arm()
}

// endThrottles resumes reading from the connections whose throttle has expired. Closing a connection does not take it out of
// l.throttled, so closed ones are dropped here. markDirty has a connection read without a new event, which the poller would not raise
// for input that is already waiting.
func (l *Loop) endThrottles(now time.Time) {
	next := throttlePollMax
	l.throttled = slices.DeleteFunc(l.throttled, func(c *Conn) bool {
		if left := -c.throttledUntil.Age(now); left > 0 && c.phase != phaseClosed {
			next = min(next, left)
			return false
		}
		c.throttledUntil = 0
		l.server.metrics.ConnectionsMuted.Add(-1)
		l.markDirty(c)
		return true
	})

	l.timer.throttles = time.Time{}
	if len(l.throttled) > 0 {
		l.timer.pollThrottlesIn(next)
	}
}
