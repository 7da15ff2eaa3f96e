package transfer

import (
	"crypto/tls"
	"net"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"millrace/internal/sys"
)

// pollInterval is how often the kernel's traffic counters are read while a deadline is set.
const pollInterval = 200 * time.Millisecond

// Watch wraps c so that its deadlines act as idle timeouts: a deadline that is d in the future expires only once no byte has
// been transferred for d. A deadline in the past takes effect at once, which is how callers interrupt I/O. Long transfers are
// recorded in m as progress.
//
// Progress is read from the kernel's TCP counters, because a write returns long before its bytes have crossed a slow link.
// Watch therefore works for TCP, with or without TLS, and returns any other connection unchanged.
func (m *Meter) Watch(c net.Conn) net.Conn {
	socket := c
	if secured, ok := c.(*tls.Conn); ok {
		socket = secured.NetConn()
	}
	tcp, ok := socket.(syscall.Conn)
	if !ok {
		return c
	}
	return &conn{
		Conn:  c,
		read:  deadline{meter: m, socket: tcp, apply: c.SetReadDeadline},
		write: deadline{meter: m, socket: tcp, apply: c.SetWriteDeadline},
	}
}

type conn struct {
	net.Conn
	read, write deadline
}

// SetReadDeadline implements net.Conn.
func (c *conn) SetReadDeadline(t time.Time) error { return c.read.set(t) }

// SetWriteDeadline implements net.Conn.
func (c *conn) SetWriteDeadline(t time.Time) error { return c.write.set(t) }

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error {
	if err := c.read.set(t); err != nil {
		return err
	}
	return c.write.set(t)
}

// deadline is the deadline of one direction of a connection. Traffic in either direction extends it, since a response cannot
// arrive before its request has been sent.
type deadline struct {
	meter  *Meter
	socket syscall.Conn
	apply  func(time.Time) error // sets the real deadline

	mu      sync.Mutex
	timer   *time.Timer
	timeout time.Duration // 0 if no future deadline is set
	due     time.Time
	seen    traffic
	moved   bool // there has been progress since the deadline was set
}

func (d *deadline) set(t time.Time) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timer != nil {
		d.timer.Stop()
	}
	d.timeout = max(time.Until(t), 0)
	if d.timeout == 0 {
		return d.apply(t)
	}
	d.due, d.moved = t, false
	d.seen, _ = trafficOf(d.socket) // apply reports a closed socket
	d.timer = time.AfterFunc(min(pollInterval, d.timeout), d.poll)
	return d.apply(time.Time{})
}

func (d *deadline) poll() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timeout == 0 {
		return
	}
	now, err := trafficOf(d.socket)
	if err != nil {
		_ = d.apply(d.due) // fails only if the socket is closed
		return
	}
	// An ACK for a small request proves only that the peer's host is up, so sending counts as progress only while more remains
	// to be sent.
	if now.received > d.seen.received || now.acknowledged > d.seen.acknowledged && now.sending {
		if d.moved { // the first progress may be only a small response that is about to be read
			d.meter.Note()
		}
		d.due, d.moved = time.Now().Add(d.timeout), true
	}
	d.seen = now
	if left := time.Until(d.due); left > 0 {
		d.timer.Reset(min(pollInterval, left))
		return
	}
	_ = d.apply(d.due) // fails only if the socket is closed
}

// traffic holds a socket's TCP counters.
type traffic struct {
	received, acknowledged uint64 // bytes
	sending                bool   // some written bytes are not acknowledged yet
}

func trafficOf(socket syscall.Conn) (t traffic, err error) {
	raw, err := socket.SyscallConn()
	if err != nil {
		return t, err
	}
	var info *unix.TCPInfo
	closed := raw.Control(func(fd uintptr) { info, err = sys.TCPInfo(int(fd)) })
	if closed != nil {
		return t, closed
	}
	if err != nil {
		return t, err
	}
	return traffic{info.Bytes_received, info.Bytes_acked, info.Unacked > 0 || info.Notsent_bytes > 0}, nil
}
