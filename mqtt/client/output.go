package client

import (
	"millrace/meta/cluster"
	"millrace/perf"
)

const (
	// outputBytesMax is the unsent output of a connection at which its deliveries wait. At four times as much, its
	// packets are no longer read either.
	outputBytesMax = 256 << 10
	// allOutputBytesMax is the unsent output of all connections at which deliveries only continue for connections whose
	// own unsent output stays within smallBytes. It is lower if memory is short.
	allOutputBytesMax = 256 << 20
	smallBytes        = 1 << 10
)

// output holds the packets that a connection has written and not yet passed to netio. Hub.bufferedBytes counts its buffers.
type output struct {
	pending  *perf.Buffer
	withheld *perf.Buffer // Older output, which waits for the save in flight.
}

func (o *output) withhold() { o.withheld, o.pending = o.pending, nil }

func bufferLen(b *perf.Buffer) int {
	if b == nil {
		return 0
	}
	return len(b.B)
}

// reserve returns the pending buffer with room for n more bytes. A new buffer wakes the connection, so that Run sends it.
func (c *Conn) reserve(n int) *perf.Buffer {
	if old := c.out.pending; old == nil || cap(old.B)-len(old.B) < n {
		used := bufferLen(old)
		c.out.pending = c.hub.loop.Pool.Get(max(used+n, 2*used, min(8*used, 32<<10)))
		c.hub.bufferedBytes += cap(c.out.pending.B)
		if old != nil {
			c.out.pending.B = append(c.out.pending.B, old.B...)
			c.detach(&old).Release()
		}
		c.Wake()
	}
	return c.out.pending
}

// hasRoom reports whether the quota and the output limits allow a delivery of about n bytes.
func (c *Conn) hasRoom(n int) bool {
	if c.meter.exceeds(cluster.ConsumerByteRate) {
		return false
	}
	unsent := bufferLen(c.out.pending) + bufferLen(c.out.withheld) + int(c.net.OutboundBytes())
	all := int64(c.hub.bufferedBytes*c.hub.loop.Loops) + c.net.ServerOutboundBytes()
	return unsent < outputBytesMax && (all < c.hub.allOutputBytesMax || unsent+n <= smallBytes)
}

func (c *Conn) discardOutput() {
	c.detach(&c.out.withheld).Release()
	c.detach(&c.out.pending).Release()
}

// detach takes a buffer, which may be nil, out of a field of the output.
func (c *Conn) detach(field **perf.Buffer) (b *perf.Buffer) {
	b, *field = *field, nil
	if b != nil {
		c.hub.bufferedBytes -= cap(b.B)
	}
	return b
}

// push passes the buffer in a field of the output to the socket.
func (c *Conn) push(field **perf.Buffer) {
	if b := c.detach(field); b != nil {
		c.net.Push(b)
	}
}
