package netio

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/panjf2000/gnet/v2/pkg/netpoll"
	"golang.org/x/sys/unix"

	"millrace/internal/sys"
)

const (
	acceptBatchMax    = 64 // connections accepted per event before the loop serves others
	acceptPause       = 100 * time.Millisecond
	proxiedPause      = 10 * time.Millisecond
	keepAliveIdleSec  = 60
	keepAliveEverySec = 15
	keepAliveProbes   = 4

	// unsentBytesMax limits a connection's unsent bytes in the kernel (TCP_NOTSENT_LOWAT). Without it, each peer that
	// never reads pins 4 MiB and delays other clients. Fetches measured the same with 256 KiB, 1 MiB and 4 MiB.
	unsentBytesMax = 256 << 10
)

// acceptor is one listening socket. It is used only on loop 0.
type acceptor struct {
	server   *Server
	listener *Listener
	address  string // with the real port
	fd       int
	resume   time.Time // when accepting resumes; zero if it is not paused
	rate     bucket    // connection rate limit of this listener
}

// listen opens one listening socket. Accepted connections inherit its options.
func (s *Server) listen(n Listener) (*acceptor, error) {
	if n.Unix {
		return s.listenUnix(n)
	}
	lc := net.ListenConfig{KeepAlive: -1, Control: func(_, _ string, rc syscall.RawConn) error {
		var err error
		return errors.Join(rc.Control(func(fd uintptr) { err = setSocketOptions(int(fd)) }), err)
	}}
	lc.SetMultipathTCP(false) // no gain here, and it changes what the options below mean
	ln, err := lc.Listen(context.Background(), "tcp", n.Address)
	if err != nil {
		return nil, fmt.Errorf("listener %s on %s: %w%s", n.Name, n.Address, err, remedy(err))
	}

	a := &acceptor{server: s, listener: &n, address: ln.Addr().String()}
	// The loop polls the socket itself, so it takes a duplicate of the descriptor, and Go's listener is closed.
	a.fd, err = sys.Detach(ln)
	if err != nil {
		return nil, fmt.Errorf("listener %s on %s: %w", n.Name, n.Address, err)
	}
	return a, nil
}

func setSocketOptions(fd int) error {
	return errors.Join(
		sys.SetOption(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1),
		sys.SetOption(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1),
		sys.SetOption(fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, unsentBytesMax),
		sys.SetOption(fd, unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, keepAliveIdleSec),
		sys.SetOption(fd, unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, keepAliveEverySec),
		sys.SetOption(fd, unix.IPPROTO_TCP, unix.TCP_KEEPCNT, keepAliveProbes),
	)
}

// remedy returns advice to append to an error of listening, or "".
func remedy(err error) string {
	var noName *net.DNSError
	switch {
	case errors.Is(err, unix.EADDRINUSE):
		return ": another process, perhaps another broker, holds the port; stop it or choose another port"
	case errors.Is(err, unix.EADDRNOTAVAIL):
		return ": this host does not have the address; use one of its own, or 0.0.0.0 for all"
	case errors.Is(err, unix.EACCES):
		return ": choose a port from 1024 up, or grant CAP_NET_BIND_SERVICE"
	case errors.As(err, &noName):
		return ": the host name has no address here; check it, or use the address itself"
	}
	return ""
}

// watch puts the socket on loop 0's poller, level-triggered.
func (a *acceptor) watch() error {
	return a.server.loops[0].poller.AddRead(&netpoll.PollAttachment{FD: a.fd}, false)
}

// accept accepts pending connections and assigns each to a loop. One from a proxy first waits on loop 0 for its PROXY header
// (proxy.go). Accepting pauses at a connection rate limit, while too many wait for a header, and when descriptors or memory run
// out.
func (a *acceptor) accept() {
	s := a.server
	for range acceptBatchMax {
		if a.pauseForRate() {
			return
		}
		if a.listener.Proxies != nil && !s.loops[0].hasRoomForProxied() {
			a.pause(proxiedPause)
			return
		}

		fd, sa, err := sys.Accept(a.fd)
		switch err {
		case nil:
		case unix.EINTR, unix.ECONNABORTED:
			continue
		case unix.EMFILE, unix.ENFILE, unix.ENOBUFS, unix.ENOMEM:
			a.pause(acceptPause)
			if s.metrics.AcceptPauses.Add(1) == 1 {
				s.options.Logger.Warn("accepting paused", slog.String("listener", a.listener.Name), slog.Any("error", err))
			}
			return
		default: // EAGAIN, or a network error that affects only one connection
			return
		}

		now := time.Now()
		// The rates of the listener and of the whole server also count a connection that admit then refuses.
		a.rate.take(now)
		s.rate.take(now)

		c := &Conn{socket: socket{fd: fd}, listener: a.listener, address: addressOf(sa)}
		// The assembler splits the connection's input into frames.
		c.asm = assembler{framing: a.listener.Framing, growsSlowly: s.options.ShedSlowFrames}
		if a.listener.expectsHeaderFrom(c.address.Addr()) {
			s.loops[0].awaitHeader(c)
		} else {
			s.admit(c)
		}
	}
}

// admit assigns c to a loop, or closes it if a limit is exceeded. It runs on loop 0. A connection may be used only on its own loop,
// so any other loop is asked by a task to open it.
func (s *Server) admit(c *Conn) {
	if !s.countOpened(c) {
		_ = sys.Close(c.socket.fd)
		return
	}
	c.loop = s.place()
	if c.loop.index == 0 {
		c.loop.openConn(c)
	} else {
		c.loop.Post((*openTask)(c))
	}
}

// pause takes the socket off the poller for a while, since it stays readable and the loop would otherwise spin. New connections
// wait in the kernel's backlog.
func (a *acceptor) pause(wait time.Duration) {
	l := a.server.loops[0]
	_ = l.poller.Delete(a.fd)
	a.resume = time.Now().Add(wait)
	l.timer.armAccept(a.resume)
}

// retry resumes accepting once the pause is over. onTimer clears the accept timer and calls retry whenever the loop's timer
// fires, so an acceptor that is still paused sets it again.
func (a *acceptor) retry(now time.Time) {
	if a.resume.IsZero() {
		return
	}
	if now.Before(a.resume) {
		a.server.loops[0].timer.armAccept(a.resume)
		return
	}
	a.resume = time.Time{}
	if err := a.watch(); err != nil { // The kernel is still short of memory.
		a.resume = now.Add(acceptPause)
		a.server.loops[0].timer.armAccept(a.resume)
	}
}

// close closes the socket and removes the file of a Unix socket. A second call does nothing.
func (a *acceptor) close() {
	if a.fd >= 0 {
		_ = sys.Close(a.fd)
		a.fd = -1
		if a.listener.Unix {
			_ = sys.Remove(a.address)
		}
	}
}

// openTask hands an accepted connection to its loop.
type openTask Conn

// RunOnLoop implements Task.
func (t *openTask) RunOnLoop(l *Loop) { l.openConn((*Conn)(t)) }

// addressOf returns the zero address for the peer of a Unix socket.
func addressOf(sa unix.Sockaddr) netip.AddrPort {
	switch a := sa.(type) {
	case *unix.SockaddrInet4:
		return netip.AddrPortFrom(netip.AddrFrom4(a.Addr), uint16(a.Port))
	case *unix.SockaddrInet6:
		return netip.AddrPortFrom(netip.AddrFrom16(a.Addr).Unmap(), uint16(a.Port))
	}
	return netip.AddrPort{}
}
