package mqtt

import (
	"millrace/netio"
	"millrace/perf"
)

const (
	// outputBytesMax is the unsent output of a connection at which deliveries wait. At four times as much, its
	// requests wait too.
	outputBytesMax = 256 << 10
	// allOutputBytesMax is the unsent output of all connections at which only small deliveries to idle sockets go on.
	allOutputBytesMax = 256 << 20
	smallBytes        = 1 << 10
)

// output is what a connection has written and netio has not got yet. Its loop counts the buffers in bufferedBytes.
type output struct {
	pending  *perf.Buffer
	withheld *perf.Buffer // older, and waits for the save in flight
}

func size(b *perf.Buffer) int {
	if b == nil {
		return 0
	}
	return len(b.B)
}

// reserve returns the pending buffer with room for n more bytes. A new one wakes the owner, who has to push it.
func (o *output) reserve(owner *reader, n int) *perf.Buffer {
	if old, l := o.pending, owner.loop; old == nil || cap(old.B)-len(old.B) < n {
		o.pending = l.server.options.Pool.Get(max(size(old)+n, 2*size(old), min(8*size(old), 32<<10)))
		l.bufferedBytes += cap(o.pending.B)
		if old != nil {
			o.pending.B = append(o.pending.B, old.B...)
			l.detach(&old).Release()
		}
		owner.wake()
	}
	return o.pending
}

// hasRoom reports whether a delivery of about n bytes may be written.
func (o *output) hasRoom(l *loop, socket *netio.Conn, n int) bool {
	unsent := size(o.pending) + size(o.withheld) + int(socket.OutboundBytes())
	all := int64(l.bufferedBytes*len(l.server.loops)) + socket.ServerOutboundBytes()
	return unsent < outputBytesMax && (all < allOutputBytesMax || unsent+n <= smallBytes)
}

func (o *output) withhold() { o.withheld, o.pending = o.pending, nil }

func (o *output) discard(l *loop) {
	l.detach(&o.withheld).Release()
	l.detach(&o.pending).Release()
}

// detach takes a buffer, or nil, out of an output.
func (l *loop) detach(field **perf.Buffer) (b *perf.Buffer) {
	b, *field = *field, nil
	if b != nil {
		l.bufferedBytes -= cap(b.B)
	}
	return b
}

// push hands a buffer of an output to its socket.
func (l *loop) push(socket *netio.Conn, field **perf.Buffer) {
	if b := l.detach(field); b != nil {
		socket.Push(b)
	}
}
