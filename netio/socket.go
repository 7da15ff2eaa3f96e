package netio

import (
	"time"

	"github.com/panjf2000/gnet/v2/pkg/netpoll"
	"golang.org/x/sys/unix"

	"millrace/internal/sys"
	"millrace/perf"
)

// socket is the byte stream of a connection. All I/O goes through its read and write methods, so the code above them is unaware
// of TLS and WebSocket; see layer.
type socket struct {
	fd        int
	peer      peerState
	readable  bool // the poller reported input, and no read has drained it yet
	writable  bool
	sniffed   bool // the first bytes need no more checking for an unexpected TLS or PROXY header
	readToEnd bool // see Listener.ReadToEnd
	// The outermost layer (TLS, WebSocket), or nil.
	layer layer
}

// peerState is the known state of the remote end. In the diagram, poller events move right and reading EOF moves down:
//
//	peerSending -> peerShut -> peerBroken
//	     |            |            |
//	     +-------> peerEOF  -> peerGone
type peerState uint8

const (
	peerSending peerState = iota
	peerShut              // sent a FIN, perhaps after bytes that are not read yet
	peerEOF               // sent a FIN and all is read; it may still read answers
	peerBroken            // both directions are closed; bytes may be left to read
	peerGone              // both directions are closed and all is read
)

func (p peerState) eof() bool    { return p == peerEOF || p == peerGone }
func (p peerState) broken() bool { return p >= peerBroken }

func (p peerState) afterEOF() peerState {
	if p.broken() {
		return peerGone
	}
	return peerEOF
}

func (p peerState) afterHangUp() peerState {
	if p.eof() {
		return peerGone
	}
	return peerBroken
}

// note records a poller event. Events may be stale: a file descriptor that is closed and reused within one batch of events
// receives those of its predecessor. So readable and writable only mean that a call is worth trying, and a hang-up is verified.
func (s *socket) note(event netpoll.IOEvent) {
	const hangUp = unix.EPOLLERR | unix.EPOLLHUP
	if event&(unix.EPOLLIN|unix.EPOLLRDHUP|hangUp) != 0 {
		s.readable = true
	}
	if event&(unix.EPOLLOUT|hangUp) != 0 {
		s.writable = true
	}
	if event&unix.EPOLLRDHUP != 0 {
		// max keeps a later state, such as peerEOF.
		s.peer = max(s.peer, peerShut)
	}
	if event&hangUp != 0 && sys.Poll(s.fd, 0)&(unix.POLLERR|unix.POLLHUP) != 0 {
		s.peer = s.peer.afterHangUp()
	}
}

// readKernel reads directly from the kernel, bypassing all layers. It returns 0 and no error both if nothing has arrived and at
// the end of the stream, which s.peer then shows. Unless sniffed is set, it fails if the bytes begin a TLS handshake or a PROXY
// header.
func (s *socket) readKernel(p []byte) (int, error) {
	for {
		n, err := sys.RawRead(s.fd, p)
		switch {
		case n > 0:
			if !s.sniffed {
				s.sniffed = true
				if isClientHello(p[:n]) {
					return 0, errTLSClient
				} else if isProxyHeader(p[:n]) {
					return 0, errProxyUnexpected
				}
			}

			// A short read has drained the socket, and later input triggers a new event. A FIN that was already reported
			// triggers none, so it still has to be read.
			if n < len(p) && s.peer == peerSending {
				s.readable = false
			}
			return n, nil
		case err == nil:
			s.readable = false
			s.peer = s.peer.afterEOF()
			return 0, nil
		case err == unix.EAGAIN:
			s.readable = false
			return 0, nil
		case err != unix.EINTR:
			return 0, err
		}
	}
}

// peek returns the start of the unread input, in p, and leaves it in the kernel.
func (s *socket) peek(p []byte) ([]byte, error) {
	n, err := sys.Peek(s.fd, p)
	if err == unix.EAGAIN {
		err = nil
	}
	return p[:max(n, 0)], err
}

// shut asks the kernel whether the peer has stopped sending.
func (s *socket) shut() bool { return sys.Poll(s.fd, unix.POLLRDHUP) != 0 }

// hasInput asks the kernel for input that the poller may not have reported yet.
func (s *socket) hasInput() bool { return sys.Poll(s.fd, unix.POLLIN) != 0 }

// unread returns the bytes of input that the kernel holds, or 0 if that is unknown. They include the overhead of layers.
func (s *socket) unread() int {
	n, err := sys.Unread(s.fd)
	if err != nil {
		return 0
	}
	return n
}

// roundTrip returns the shortest round trip to the peer so far, or 0 if that is unknown. The mean would include delayed ACKs.
func (s *socket) roundTrip() time.Duration {
	info, err := sys.TCPInfo(s.fd)
	if err != nil {
		return 0
	}
	return time.Duration(info.Min_rtt) * time.Microsecond
}

// writeKernel writes directly to the kernel, bypassing all layers. If the kernel has no room, it clears s.writable and returns 0.
// With readToEnd it discards what a peer that has gone cannot take, so that its remaining input is still read.
func (s *socket) writeKernel(p []byte) (int, error) {
	for {
		n, err := sys.RawWrite(s.fd, p)
		switch {
		case err == nil:
			return n, nil
		case err == unix.EAGAIN:
			s.writable = false
			return 0, nil
		case s.readToEnd && (err == unix.EPIPE || err == unix.ECONNRESET):
			return len(p), nil // the poller reports the hang-up
		case err != unix.EINTR:
			return 0, err
		}
	}
}

// writeVector is like writeKernel for several slices. After EINTR it returns 0 and leaves the socket writable, so that the caller
// tries again.
func (s *socket) writeVector(v *perf.Vector) (int, error) {
	n, err := v.Write(s.fd)
	if err == unix.EAGAIN || err == unix.EINTR {
		s.writable = err == unix.EINTR
		return 0, nil
	}
	return n, err
}

// delivered reports whether the peer has acknowledged everything that was written. If the kernel does not tell, it returns true,
// so that a close does not wait.
func (s *socket) delivered() bool {
	n, err := sys.Unacknowledged(s.fd)
	return err != nil || n == 0
}

func (s *socket) closeWrite() {
	s.endLayers()
	_ = sys.CloseWrite(s.fd)
}

// resetOnClose makes close send a reset and drop the unsent bytes.
func (s *socket) resetOnClose() {
	_ = sys.ResetOnClose(s.fd)
}

// close closes the file descriptor. That also removes it from the poller, since it has no duplicates.
func (s *socket) close() {
	s.endLayers()
	_ = sys.Close(s.fd)
}
