package peer

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"millrace/internal/sys"
)

// The timeouts of established links measure lack of progress, not the time per frame, so a slow link is never closed for being
// slow.
const (
	// deadHostTimeout closes a link whose remote host does not respond at all. The kernel's default is a quarter of an hour.
	deadHostTimeout = 5 * time.Second
	// stalledPeerTimeout closes a link whose remote host responds but whose process reads nothing, for example while its disk
	// stalls. TCP_USER_TIMEOUT cannot distinguish this from a dead host, so it cannot enforce deadHostTimeout.
	stalledPeerTimeout = 2 * time.Minute
	// tcpRTOMaxMS is TCP_RTO_MAX_MS of Linux 6.15. Capping the retransmission backoff revives a link soon after the network is back.
	tcpRTOMaxMS = 44
)

// tcpConn is a net.TCPConn, real or simulated.
type tcpConn interface {
	syscall.Conn
	SetKeepAliveConfig(net.KeepAliveConfig) error
	SetLinger(seconds int) error
}

// enableKeepAlive sets keepalive and timeouts, as far as the kernel supports them. The link works without them.
func enableKeepAlive(socket net.Conn) {
	if tcp, ok := socket.(tcpConn); ok {
		_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: 2 * time.Second, Interval: time.Second})
		control(tcp, func(fd uintptr) {
			setTCPOption(fd, unix.TCP_USER_TIMEOUT, int(stalledPeerTimeout.Milliseconds()))
			setTCPOption(fd, tcpRTOMaxMS, 1000)
		})
	}
}

// closeDeadLinks enforces deadHostTimeout on all links, until the Network is closed.
func (n *Network) closeDeadLinks() {
	ticker := time.NewTicker(deadHostTimeout / 10)
	defer ticker.Stop()

	for {
		select {
		case <-ticker.C:
		case <-n.lifetime.Done():
			return
		}

		for _, c := range n.links() {
			if tcp, ok := c.socket.(tcpConn); ok && hostIsDead(tcpInfo(tcp)) {
				_ = tcp.SetLinger(0) // Otherwise the kernel would deliver stale data when the host returns.
				c.Close()
			}
		}
	}
}

// hostIsDead reports whether a link's remote host has been silent for deadHostTimeout. It requires unanswered packets as well,
// because zero-window probes of a stalled peer can be minutes apart, and one may be in flight.
func hostIsDead(info unix.TCPInfo) bool {
	silence := time.Duration(min(info.Last_ack_recv, info.Last_data_recv)) * time.Millisecond
	return silence >= deadHostTimeout && (info.Retransmits > 0 || info.Probes > 1)
}

// RoundTrip returns the link's shortest round trip of the last minutes, or 0 if the kernel does not tell. Behind a TCP proxy it is the
// round trip to that proxy.
func (c *Conn) RoundTrip() time.Duration {
	tcp, ok := c.socket.(tcpConn)
	if !ok {
		return 0
	}
	return time.Duration(tcpInfo(tcp).Min_rtt) * time.Microsecond
}

// tcpInfo returns zeros for a closed socket.
func tcpInfo(tcp tcpConn) (info unix.TCPInfo) {
	control(tcp, func(fd uintptr) {
		if got, err := sys.TCPInfo(int(fd)); err == nil {
			info = *got
		}
	})
	return info
}

// control calls f with the socket's descriptor, unless the socket is closed.
func control(tcp tcpConn, f func(fd uintptr)) {
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(f)
	}
}

func setTCPOption(fd uintptr, option, value int) {
	_ = sys.SetOption(int(fd), unix.IPPROTO_TCP, option, value)
}

// timeoutReader reads from a socket and fails if nothing arrives for the duration silence.
type timeoutReader struct {
	socket  net.Conn
	silence time.Duration // 0 means no timeout
	onBytes func()        // may be nil
}

func (r *timeoutReader) Read(p []byte) (int, error) {
	if r.silence > 0 {
		_ = r.socket.SetReadDeadline(time.Now().Add(r.silence)) // This fails only on a closed socket, which Read reports.
	}

	n, err := r.socket.Read(p)
	if n > 0 && r.onBytes != nil {
		r.onBytes()
	}
	return n, err
}
