package transfer

import (
	"crypto/tls"
	"net"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// pollInterval is how often the kernel is asked about a connection on which a read or a write waits.
const pollInterval = 200 * time.Millisecond

// Watch returns a connection on which a deadline that lies some time ahead passes only once no byte has moved for that long. A
// deadline in the past takes effect at once, which is how callers interrupt. Transfers that take a while are noted in m.
//
// It goes by the kernel's counters, because a write returns long before its bytes have crossed a slow link. So it applies to TCP,
// also under TLS, and returns any other connection as it is.
func (m *Meter) Watch(c net.Conn) net.Conn {
	socket := c
	if secured, ok := c.(*tls.Conn); ok {
		socket = secured.NetConn()
	}
	tcp, ok := socket.(*net.TCPConn)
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

// deadline is that of one direction of a connection. Bytes that move in either direction put it off, since a response cannot come
// before its request has arrived.
type deadline struct {
	meter  *Meter
	socket *net.TCPConn
	apply  func(time.Time) error // sets the real deadline

	mu      sync.Mutex
	timer   *time.Timer
	timeout time.Duration // 0: there is nothing to watch
	due     time.Time
	seen    traffic
	moved   bool // since it was set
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
	// A request that is acknowledged at once proves only that the other host runs, so sending counts while there is more to send.
	if now.received > d.seen.received || now.acknowledged > d.seen.acknowledged && now.sending {
		if d.moved { // the first time, it may be a small response that is about to be read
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

// traffic is what has crossed a socket so far.
type traffic struct {
	received, acknowledged uint64 // bytes
	sending                bool   // some that were written are not acknowledged yet
}

func trafficOf(socket *net.TCPConn) (t traffic, err error) {
	raw, err := socket.SyscallConn()
	if err != nil {
		return t, err
	}
	var info *unix.TCPInfo
	closed := raw.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
	if closed != nil {
		return t, closed
	}
	if err != nil {
		return t, err
	}
	return traffic{info.Bytes_received, info.Bytes_acked, info.Unacked > 0 || info.Notsent_bytes > 0}, nil
}
