//go:build !sim

package sys

import (
	"errors"
	"io"
	"net"
	"time"
	"unsafe"

	"github.com/panjf2000/gnet/v2/pkg/netpoll"
	"golang.org/x/sys/unix"
)

// Simulated reports whether the program runs in the simulation.
const Simulated = false

var processStart = time.Now()

// ProcessStart returns a reading of the wall clock and the monotonic clock from when the process began.
func ProcessStart() time.Time { return processStart }

// Poller is an epoll instance.
type Poller = netpoll.Poller

// OpenPoller returns a new Poller.
func OpenPoller() (*Poller, error) { return netpoll.OpenPoller() }

// Eventfd returns a non-blocking eventfd.
func Eventfd() (int, error) { return unix.Eventfd(0, unix.EFD_NONBLOCK|unix.EFD_CLOEXEC) }

// Timerfd returns a non-blocking timerfd on the monotonic clock.
func Timerfd() (int, error) {
	return unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
}

// SetTimerfd makes a timerfd expire once, after d, which must be positive.
func SetTimerfd(fd int, d time.Duration) error {
	return unix.TimerfdSettime(fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}, nil)
}

// Read is unix.Read.
func Read(fd int, p []byte) (int, error) { return unix.Read(fd, p) }

// Write is unix.Write.
func Write(fd int, p []byte) (int, error) { return unix.Write(fd, p) }

// Pread is unix.Pread.
func Pread(fd int, p []byte, offset int64) (int, error) { return unix.Pread(fd, p, offset) }

// Sendfile is unix.Sendfile.
func Sendfile(socket, file int, offset *int64, count int) (int, error) {
	return unix.Sendfile(socket, file, offset, count)
}

// SimulatedDescriptor returns a descriptor through which Pread and Sendfile reach a simulated file. Only the simulation has any.
func SimulatedDescriptor(io.ReaderAt) (fd int, ok bool) { return -1, false }

// Close is unix.Close.
func Close(fd int) error { return unix.Close(fd) }

// Iovecs is the memory that Writev reuses. It holds typed pointers, so the bytes stay alive during the call.
type Iovecs []unix.Iovec

// Writev calls writev once. Unlike unix.Writev it does not allocate.
//
// fd must be non-blocking, and the bytes should not exceed a megabyte, because the call is a raw system call that keeps its P.
// As an ordinary system call, a copy that long would lose the P to another thread and keep the runtime's sysmon polling.
func Writev(fd int, slices [][]byte, scratch *Iovecs) (int, error) {
	iovecs := (*scratch)[:0]
	for _, p := range slices {
		iovec := unix.Iovec{Base: unsafe.SliceData(p)}
		iovec.SetLen(len(p))
		iovecs = append(iovecs, iovec)
	}
	n, _, errno := unix.RawSyscall(unix.SYS_WRITEV, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(iovecs))), uintptr(len(iovecs)))
	clear(iovecs)
	*scratch = iovecs
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}

// Detach returns a descriptor for a TCP listener, which is no longer usable afterwards.
func Detach(l net.Listener) (fd int, err error) {
	defer l.Close()
	raw, err := l.(*net.TCPListener).SyscallConn()
	if err != nil {
		return -1, err
	}
	fd = -1
	controlErr := raw.Control(func(own uintptr) { fd, err = unix.FcntlInt(own, unix.F_DUPFD_CLOEXEC, 3) })
	return fd, errors.Join(controlErr, err)
}

// Accept returns a non-blocking connection of a listener.
func Accept(fd int) (int, unix.Sockaddr, error) {
	return unix.Accept4(fd, unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC)
}

// Peek copies the start of a socket's input to p, and leaves it in the kernel.
func Peek(fd int, p []byte) (int, error) {
	n, _, err := unix.Recvfrom(fd, p, unix.MSG_PEEK)
	return n, err
}

// Poll returns those of the events that a socket has now, and any error or hang-up. It returns 0 if the call fails.
func Poll(fd int, events int16) int16 {
	polled := []unix.PollFd{{Fd: int32(fd), Events: events}}
	_, _ = unix.Poll(polled, 0)
	return polled[0].Revents
}

// Unacknowledged returns how many of the bytes written to a socket the peer has not acknowledged.
func Unacknowledged(fd int) (int, error) { return unix.IoctlGetInt(fd, unix.SIOCOUTQ) }

// Unread returns the bytes that a socket has received and its process has not read.
func Unread(fd int) (int, error) { return unix.IoctlGetInt(fd, unix.SIOCINQ) }

// TCPInfo returns the kernel's statistics of a connection.
func TCPInfo(fd int) (*unix.TCPInfo, error) {
	return unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
}

// SetOption is setsockopt for options that only tune a socket. The simulation ignores them.
func SetOption(fd, level, option, value int) error {
	return unix.SetsockoptInt(fd, level, option, value)
}

// CloseWrite ends the output of a socket.
func CloseWrite(fd int) error { return unix.Shutdown(fd, unix.SHUT_WR) }

// ResetOnClose makes Close send a reset and drop the unsent bytes.
func ResetOnClose(fd int) error {
	return unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
}

// OpenFilesMax returns how many descriptors the process may have.
func OpenFilesMax() (uint64, error) {
	var limit unix.Rlimit
	err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit)
	return limit.Cur, err
}
