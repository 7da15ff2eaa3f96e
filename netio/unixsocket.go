package netio

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// listenUnix opens a Unix socket that only its owner and root can connect to. It replaces a socket left behind by a crash. The
// caller's lock on the directory (see Listener.Unix) ensures that no running server owns that socket.
func (s *Server) listenUnix(n Listener) (*acceptor, error) {
	if info, err := os.Lstat(n.Address); err == nil && info.Mode().Type() == os.ModeSocket {
		_ = os.Remove(n.Address) // If this fails, bind reports the error.
	}

	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err == nil {
		err = unix.Fchmod(fd, 0o600) // bind creates the file with this mode
	}
	if err == nil {
		err = withShortPath(n.Address, func(path string) error { return unix.Bind(fd, &unix.SockaddrUnix{Name: path}) })
	}
	if err == nil {
		err = unix.Listen(fd, unix.SOMAXCONN)
	}
	if err != nil {
		_ = unix.Close(fd)
		return nil, fmt.Errorf("listener %s on %s: %w", n.Name, n.Address, err)
	}
	return &acceptor{server: s, listener: &n, address: n.Address, fd: fd}, nil
}

// DialUnix connects to a Unix socket, whose path may have any length.
func DialUnix(ctx context.Context, path string) (conn net.Conn, err error) {
	err = withShortPath(path, func(path string) error {
		conn, err = new(net.Dialer).DialContext(ctx, "unix", path)
		return err
	})
	return conn, err
}

// withShortPath calls use with a name for path that fits a socket address and does not look like an abstract one.
func withShortPath(path string, use func(string) error) error {
	if len(path) < len(unix.RawSockaddrUnix{}.Path) && path[0] != '@' {
		return use(path)
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()
	return use(fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), filepath.Base(path)))
}

// PeerUID returns the user of the process at the other end of an open Unix socket, and false for other connections.
func (c *Conn) PeerUID() (uid uint32, ok bool) {
	if !c.listener.Unix || c.phase == phaseClosed {
		return 0, false
	}
	peer, err := unix.GetsockoptUcred(c.socket.fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		return 0, false
	}
	return peer.Uid, true
}
