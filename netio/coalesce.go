package netio

import (
	"time"

	"golang.org/x/sys/unix"

	"millrace/internal/sys"
)

const coalesceDelayMax = 10 * time.Millisecond

// Coalesce lets the kernel accumulate input for up to 10 ms. The loop is woken earlier only if the given number of bytes arrives or
// the peer closes. It is meant for small packets that are not latency sensitive, for which the wake-up costs more than the packet.
// MQTT uses it for acknowledgements. It lasts until EndCoalescing, which the loop's timer calls at the latest. The connections of a
// loop share one deadline, which the first of them sets.
func (c *Conn) Coalesce(bytes int) {
	if c.coalescing || c.Closed() {
		return
	}
	l := c.loop
	c.coalescing = true
	l.coalescing = append(l.coalescing, c)
	c.socket.setLowWater(bytes)
	if l.timer.coalesced.IsZero() {
		l.timer.coalesced = l.now().Add(coalesceDelayMax)
		l.timer.arm()
	}
}

// EndCoalescing undoes Coalesce on all connections of the loop. The accumulated input is read before the next event.
func (l *Loop) EndCoalescing() {
	for _, c := range l.coalescing {
		if c.phase != phaseClosed {
			c.socket.setLowWater(1)
			c.coalescing = false
			// Input below the low-water mark has raised no event, so a read is tried without one.
			c.socket.readable = true
			l.markDirty(c)
		}
	}

	clear(l.coalescing)
	l.coalescing = l.coalescing[:0]
	l.timer.coalesced = time.Time{}
}

func (s *socket) setLowWater(bytes int) {
	_ = sys.SetOption(s.fd, unix.SOL_SOCKET, unix.SO_RCVLOWAT, bytes)
}
