package client

import (
	"time"

	"millrace/mqtt/packet"
)

const (
	ackGapMax         = time.Millisecond // The longest gap between reads at which acknowledgements count as a stream.
	coalesceWindowMin = 16
	pubackBytes       = 4
)

// coalesceAcks reads the acknowledgements of a busy subscriber in batches, when that delays no message: the client does not
// publish, its window is at least half free, and no shared group assigns messages according to what it has acknowledged.
func (c *Conn) coalesceAcks(first byte, gap time.Duration) {
	c.interactive = c.interactive || first&0xF0 == packet.TypePublish || first == packet.TypePubrec
	if first != packet.TypePuback || gap <= 0 || gap > ackGapMax || c.interactive || len(c.shares) > 0 {
		return
	}
	if window := int(c.session.Window); window >= coalesceWindowMin && len(c.session.Inflight()) <= window/2 {
		c.net.Coalesce(window / 4 * pubackBytes)
	}
}
