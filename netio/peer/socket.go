package peer

import (
	"fmt"
	"io"
	"net"
	"syscall"

	"golang.org/x/sys/unix"

	"millrace/internal/sys"
)

// nonblockingWriter writes as much as a socket accepts without blocking.
type nonblockingWriter struct {
	raw     syscall.RawConn // if nil, nothing is written
	attempt func(fd uintptr) bool
	bytes   []byte
	written int
}

// newNonblockingWriter binds its callback once, so that a write does not allocate. The callback returns true even if the socket is
// full, since RawConn.Write would otherwise wait for room.
func newNonblockingWriter(socket net.Conn) *nonblockingWriter {
	w := new(nonblockingWriter)
	if conn, ok := socket.(syscall.Conn); ok {
		w.raw, _ = conn.SyscallConn()
	}
	w.attempt = func(fd uintptr) bool {
		w.written, _ = sys.Write(int(fd), w.bytes)
		return true
	}
	return w
}

// write returns the number of bytes written. It ignores errors, which the later blocking write of the rest reports.
func (w *nonblockingWriter) write(b []byte) (written int) {
	w.bytes = b
	w.written = 0
	if w.raw != nil {
		_ = w.raw.Write(w.attempt)
	}
	return max(w.written, 0)
}

// fileSender sends file ranges to one socket. io.Copy would move the file's shared position, and allocate.
type fileSender struct {
	raw   syscall.RawConn
	write func(fd uintptr) bool // writeSome, bound once
	rest  Part
	err   error
}

func newFileSender(socket net.Conn) (*fileSender, error) {
	conn, ok := socket.(syscall.Conn)
	if !ok {
		return nil, fmt.Errorf("sendfile needs a socket, not a %T", socket)
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, err
	}

	s := &fileSender{raw: raw}
	s.write = s.writeSome
	return s, nil
}

// cork holds back partial packets until uncork, so that each small part does not wake the receiver.
func (s *fileSender) cork() {
	_ = s.raw.Control(func(fd uintptr) { setTCPOption(fd, unix.TCP_CORK, 1) })
}

func (s *fileSender) uncork() {
	_ = s.raw.Control(func(fd uintptr) { setTCPOption(fd, unix.TCP_CORK, 0) })
}

// send blocks until the kernel has accepted all of a file range.
func (s *fileSender) send(part Part) error {
	s.rest = part
	s.err = nil
	if err := s.raw.Write(s.write); err != nil {
		return err
	}
	if s.err != nil {
		return fmt.Errorf("sendfile at position %d: %w", s.rest.Position, s.err)
	}
	return nil
}

// writeSome is the callback of RawConn.Write. It returns false when the socket is full, and is then called again once there is
// room. It returns true when the range is sent or s.err is set.
func (s *fileSender) writeSome(fd uintptr) bool {
	for s.rest.Length > 0 && s.err == nil {
		n, err := sys.Sendfile(int(fd), s.rest.FD, &s.rest.Position, int(min(s.rest.Length, 1<<30)))
		switch {
		case err == unix.EAGAIN:
			return false
		case err == unix.EINTR:
		case err != nil:
			s.err = err
		case n == 0:
			s.err = io.ErrUnexpectedEOF
		default:
			s.rest.Length -= int64(n)
		}
	}
	return true
}
