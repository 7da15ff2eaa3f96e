//go:build sim

package sys

import (
	"bytes"
	"io"
	"net"
	"time"

	"golang.org/x/sys/unix"

	"millrace/sim/kernel"
)

// host.go describes everything in this file.

const Simulated = true

type (
	Poller = kernel.Poller
	Iovecs struct{}
)

func ProcessStart() time.Time                   { return kernel.Self().Started }
func OpenPoller() (*Poller, error)              { return kernel.OpenPoller() }
func Eventfd() (int, error)                     { return kernel.Eventfd(), nil }
func Timerfd() (int, error)                     { return kernel.Timerfd(), nil }
func SetTimerfd(fd int, d time.Duration) error  { kernel.SetTimerfd(fd, d); return nil }
func Read(fd int, p []byte) (int, error)        { return kernel.Read(fd, p) }
func Write(fd int, p []byte) (int, error)       { return kernel.Write(fd, p) }
func RawRead(fd int, p []byte) (int, error)     { return kernel.Read(fd, p) }
func RawWrite(fd int, p []byte) (int, error)    { return kernel.Write(fd, p) }
func Close(fd int) error                        { kernel.Close(fd); return nil }
func Detach(l net.Listener) (int, error)        { return kernel.ListenerFD(l), nil }
func Accept(fd int) (int, unix.Sockaddr, error) { return kernel.Accept(fd) }
func Peek(fd int, p []byte) (int, error)        { return kernel.Peek(fd, p), nil }
func Poll(fd int, events int16) int16           { return kernel.Poll(fd, events) }
func Unacknowledged(fd int) (int, error)        { return kernel.Unacknowledged(fd), nil }
func Unread(fd int) (int, error)                { return kernel.Unread(fd), nil }
func SetOption(_, _, _, _ int) error            { return nil }
func CloseWrite(fd int) error                   { kernel.Shutdown(fd); return nil }
func ResetOnClose(fd int) error                 { kernel.ResetOnClose(fd); return nil }
func OpenFilesMax() (uint64, error)             { return 1 << 16, nil }

func Pread(fd int, p []byte, offset int64) (int, error) { return kernel.Pread(fd, p, offset) }
func SimulatedDescriptor(f io.ReaderAt) (int, bool)     { return kernel.OpenFile(f), true }

func Sendfile(socket, file int, offset *int64, count int) (int, error) {
	return kernel.Sendfile(socket, file, offset, count)
}

func Writev(fd int, slices [][]byte, _ *Iovecs) (int, error) {
	return kernel.Write(fd, bytes.Join(slices, nil))
}

// TCPInfo tells only for how long keepalive probes, one a second, have gone unanswered. The shortest round trip is
// always that of the slowest simulated network.
func TCPInfo(fd int) (*unix.TCPInfo, error) {
	silence := kernel.Silence(fd)
	ms := uint32(silence.Milliseconds())
	received, acknowledged, unsent := kernel.Traffic(fd)
	return &unix.TCPInfo{Last_ack_recv: ms, Last_data_recv: ms, Probes: uint8(min(silence/time.Second, 9)),
		Bytes_received: received, Bytes_acked: acknowledged, Notsent_bytes: uint32(unsent), Min_rtt: 3000}, nil
}
