package kernel

import (
	"io"
	"time"

	"golang.org/x/sys/unix"
)

// The functions of this file are the system calls of the same names, for non-blocking descriptors.

// Eventfd returns a descriptor that becomes readable with each Write. It keeps no count.
func Eventfd() int { return newFile(Self()).fd }

// Timerfd returns a descriptor for SetTimerfd.
func Timerfd() int { return newFile(Self()).fd }

// SetTimerfd makes a descriptor readable after d, instead of at the time that was set before.
func SetTimerfd(fd int, d time.Duration) {
	if f := fileOf(fd); f.timer == nil {
		f.timer = time.AfterFunc(d, func() { f.notify(unix.EPOLLIN) })
	} else {
		f.timer.Reset(d)
	}
}

// Read reads from a socket, or drains an eventfd.
func Read(fd int, p []byte) (int, error) {
	if s := fileOf(fd).socket; s != nil {
		return s.read(p)
	}
	return len(p), nil
}

// Write writes to a socket, or signals an eventfd.
func Write(fd int, p []byte) (int, error) {
	f := fileOf(fd)
	if f.socket != nil {
		return f.socket.write(p)
	}
	f.notify(unix.EPOLLIN)
	return len(p), nil
}

// OpenFile returns a descriptor for Pread and Sendfile. The errors of content are those of the system calls.
func OpenFile(content io.ReaderAt) int {
	f := newFile(Self())
	f.content = content
	return f.fd
}

// Pread reads from a file, and may wait for its disk.
func Pread(fd int, p []byte, offset int64) (int, error) {
	n, err := fileOf(fd).content.ReadAt(p, offset)
	if n > 0 || err == nil || err == io.EOF {
		return n, nil
	}
	return -1, err
}

// Sendfile writes as much of a file's range as a socket accepts, and may wait for the disk.
func Sendfile(socket, file int, offset *int64, count int) (int, error) {
	s := fileOf(socket).socket
	p := make([]byte, max(min(count, s.room()), 1))
	n, err := Pread(file, p, *offset)
	if n <= 0 {
		return n, err
	} else if s.closed {
		return -1, unix.EPIPE
	}
	n, err = s.write(p[:n])
	*offset += int64(n)
	return n, err
}

// Peek is recv with MSG_PEEK.
func Peek(fd int, p []byte) int { return copy(p, fileOf(fd).socket.input) }

// Poll returns those of the events that a socket has now, and any hang-up.
func Poll(fd int, events int16) int16 {
	return int16(fileOf(fd).socket.events()) & (events | unix.POLLHUP)
}

// Unacknowledged is SIOCOUTQ.
func Unacknowledged(fd int) int { return fileOf(fd).socket.outputBytes }

// Unread returns the bytes that have arrived and were not read.
func Unread(fd int) int { return len(fileOf(fd).socket.input) }

// Silence returns how long the other host of a socket has not answered, which TCP_INFO tells.
func Silence(fd int) time.Duration {
	s := fileOf(fd).socket
	if s.lostAt != 0 {
		return Now() - s.lostAt
	}
	return silence(s.host, s.peer.host)
}

// Traffic returns the bytes that a socket has received, that its peer has, and that are still on their way there.
func Traffic(fd int) (received, acknowledged uint64, unsent int) {
	s := fileOf(fd).socket
	return s.receivedBytes, s.peer.receivedBytes, s.outputBytes
}

// Accept returns a connection of a listener, and the address of its other end.
func Accept(fd int) (int, unix.Sockaddr, error) {
	f := fileOf(fd).accept()
	if f == nil {
		return -1, nil, unix.EAGAIN
	}
	from := f.socket.remote
	return f.fd, &unix.SockaddrInet4{Addr: from.Addr().As4(), Port: int(from.Port())}, nil
}

// Shutdown ends the output of a socket.
func Shutdown(fd int) { fileOf(fd).socket.shutdown() }

// ResetOnClose is SO_LINGER with no time.
func ResetOnClose(fd int) { fileOf(fd).socket.resetOnClose = true }

// Close closes a descriptor.
func Close(fd int) { fileOf(fd).close() }
