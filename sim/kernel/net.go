package kernel

import (
	"context"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"millrace/internal/sleep"
)

const (
	firstEphemeralPort = 32768
	synRetryAfter      = time.Second
)

func opError(op string, err error) error {
	if errno, ok := err.(unix.Errno); ok {
		err = os.NewSyscallError(op, errno)
	}
	return &net.OpError{Op: op, Net: "tcp", Err: err}
}

func (h *Host) ephemeralAddress() netip.AddrPort {
	h.lastPort = max(h.lastPort+1, firstEphemeralPort)
	return netip.AddrPortFrom(h.Addr, h.lastPort)
}

func listen(address string) (net.Listener, error) {
	p := Self()
	at, err := p.Host.resolve(address, nil)
	switch {
	case err != nil:
		return nil, opError("listen", err)
	case at.Port() == 0 && at.Addr().IsLoopback(): // Hosts on loopback pass for one machine, whose nodes need no secret.
		at = p.Host.ephemeralAddress()
	case at.Addr() != p.Host.Addr:
		return nil, opError("listen", unix.EADDRNOTAVAIL)
	case world.listeners[at] != nil:
		return nil, opError("listen", unix.EADDRINUSE)
	case at.Port() == 0:
		at = p.Host.ephemeralAddress()
	}
	f := newFile(p)
	f.address, world.listeners[at] = at, f
	return listener{f}, nil
}

// ListenerFD returns the descriptor of a listener from package net.
func ListenerFD(l net.Listener) int { return l.(listener).fd }

type listener struct{ *file }

func (l listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.address) }

func (l listener) Close() error {
	l.close()
	return nil
}

func (l listener) Accept() (net.Conn, error) {
	for !l.closed {
		if f := l.accept(); f != nil {
			return &conn{file: f}, nil
		}
		<-l.readable
	}
	return nil, opError("accept", net.ErrClosed)
}

func dial(ctx context.Context, address string) (net.Conn, error) {
	p := Self()
	at, err := p.Host.resolve(address, world.wrongNames)
	if err != nil {
		return nil, opError("dial", err)
	}
	from, to := p.Host, world.hosts[at.Addr()]
	if to == nil {
		return nil, opError("dial", unix.EHOSTUNREACH)
	}
	for wait := 2 * (arrival(from, to, 0) - Now()); ; wait = synRetryAfter {
		if !sleep.For(ctx, wait) {
			return nil, opError("dial", ctx.Err())
		}
		open, l := reaches(from, to) && reaches(to, from), world.listeners[at]
		if rejects(from, to) || open && l == nil {
			return nil, opError("dial", unix.ECONNREFUSED)
		}
		if open {
			return connect(p, l), nil
		}
	}
}

func connect(p *Process, l *file) net.Conn {
	from, to, f := p.Host, l.owner.Host, newFile(p)
	f.socket = &socket{host: from, boot: from.boots, local: from.ephemeralAddress(), remote: l.address, file: f}
	f.socket.peer = &socket{host: to, boot: to.boots, local: l.address, remote: f.socket.local, peer: f.socket}
	l.backlog = append(l.backlog, f.socket.peer)
	l.notify(unix.EPOLLIN)
	return &conn{file: f}
}

// conn is a socket with the methods of net.TCPConn.
type conn struct {
	*file
	readDeadline, writeDeadline time.Time
}

// await repeats a system call for as long as it returns EAGAIN.
func (c *conn) await(op string, deadline *time.Time, ready chan struct{}, call func() error) error {
	for {
		if c.closed {
			return opError(op, net.ErrClosed)
		}
		if !deadline.IsZero() && time.Until(*deadline) <= 0 {
			return opError(op, os.ErrDeadlineExceeded)
		}
		if err := call(); err == nil {
			return nil
		} else if err != unix.EAGAIN {
			return opError(op, err)
		}
		if deadline.IsZero() {
			<-ready
			continue
		}
		timer := time.NewTimer(time.Until(*deadline))
		select {
		case <-ready:
		case <-timer.C:
		}
		timer.Stop()
	}
}

func (c *conn) Read(p []byte) (n int, err error) {
	err = c.await("read", &c.readDeadline, c.readable, func() (err error) {
		n, err = c.socket.read(p)
		return err
	})
	if n == 0 && err == nil && len(p) > 0 {
		err = io.EOF
	}
	return n, err
}

func (c *conn) Write(p []byte) (written int, err error) {
	err = c.await("write", &c.writeDeadline, c.writable, func() error {
		n, err := c.socket.write(p[written:])
		written += n
		if err == nil && written < len(p) {
			return unix.EAGAIN
		}
		return err
	})
	return written, err
}

func (c *conn) Close() error {
	c.close()
	return nil
}

func (c *conn) CloseRead() error {
	c.socket.gotFIN = true
	c.notify(unix.EPOLLIN)
	return nil
}

func (c *conn) CloseWrite() error {
	c.socket.shutdown()
	return nil
}

func (c *conn) SetLinger(seconds int) error {
	c.socket.resetOnClose = seconds == 0
	return nil
}

// SetKeepAliveConfig has nothing to do, since every simulated connection notices a reboot of its peer.
func (c *conn) SetKeepAliveConfig(net.KeepAliveConfig) error { return nil }

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.socket.local) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.socket.remote) }

func (c *conn) SetDeadline(t time.Time) error {
	c.readDeadline, c.writeDeadline = t, t
	c.notify(unix.EPOLLIN | unix.EPOLLOUT)
	return nil
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.readDeadline = t
	c.notify(unix.EPOLLIN)
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.writeDeadline = t
	c.notify(unix.EPOLLOUT)
	return nil
}

func (c *conn) SyscallConn() (syscall.RawConn, error) { return rawConn{c}, nil }

type rawConn struct{ c *conn }

func (r rawConn) Control(f func(fd uintptr)) error {
	if r.c.closed {
		return opError("raw-control", net.ErrClosed)
	}
	f(uintptr(r.c.fd))
	return nil
}

func (r rawConn) Read(f func(fd uintptr) bool) error {
	return r.c.await("raw-read", &r.c.readDeadline, r.c.readable, r.attempt(f))
}

func (r rawConn) Write(f func(fd uintptr) bool) error {
	return r.c.await("raw-write", &r.c.writeDeadline, r.c.writable, r.attempt(f))
}

func (r rawConn) attempt(done func(fd uintptr) bool) func() error {
	return func() error {
		if done(uintptr(r.c.fd)) {
			return nil
		}
		return unix.EAGAIN
	}
}
