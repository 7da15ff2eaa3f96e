package lab

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"millrace/internal/sys"
	bt "millrace/test/brokertest"
)

// CheckSockets connects a client of package net to a descriptor, as event loops use it.
func CheckSockets(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	addr := l.Addr().String()
	_, err = net.Listen("tcp", addr)
	Sees(t, "a second listener", "true", errors.Is(err, syscall.EADDRINUSE))
	listener, err := sys.Detach(l)
	must(err)
	buffer := make([]byte, 1<<16)
	connect := func() (client net.Conn, fd int) {
		client, err := bt.DialTCP(addr)
		must(err)
		t.Cleanup(func() { client.Close() })
		bt.Eventually(t, "the connection is accepted", func() bool { fd, _, err = sys.Accept(listener); return err == nil })
		return client, fd
	}
	await := func(fd int, event int16) {
		bt.Eventually(t, "an event", func() bool { return sys.Poll(fd, event)&event != 0 })
	}

	client, fd := connect()
	_, err = sys.RawRead(fd, buffer)
	Sees(t, "no input", "true 0", err == unix.EAGAIN, sys.Poll(fd, unix.POLLIN))
	client.SetReadDeadline(time.Now().Add(time.Millisecond))
	_, err = client.Read(buffer)
	Sees(t, "a deadline", "true", errors.Is(err, os.ErrDeadlineExceeded))
	client.SetReadDeadline(time.Time{})

	client.Write([]byte("ab"))
	must(client.(interface{ CloseWrite() error }).CloseWrite())
	await(fd, unix.POLLRDHUP)
	peeked, _ := sys.Peek(fd, buffer)
	read, _ := sys.RawRead(fd, buffer)
	end, err := sys.RawRead(fd, buffer)
	Sees(t, "a half-close", "2 2 0 <nil> 0", peeked, read, end, err, sys.Poll(fd, 0))

	written := 0
	for n := 0; err == nil; written += max(n, 0) {
		n, err = sys.Writev(fd, [][]byte{buffer[:1], buffer[1:]}, new(sys.Iovecs))
	}
	Sees(t, "a full window", "true", err == unix.EAGAIN)
	must(sys.Close(fd))
	received, err := io.Copy(io.Discard, client)
	Sees(t, "output outlives the descriptor", "true <nil>", int(received) == written, err)

	client, fd = connect()
	client.Write([]byte("a"))
	await(fd, unix.POLLIN)
	must(sys.Close(fd))
	_, err = client.Read(buffer)
	Sees(t, "a close with unread input", "true", errors.Is(err, syscall.ECONNRESET))

	client, fd = connect()
	must(client.Close())
	await(fd, unix.POLLRDHUP)
	_, first := sys.RawWrite(fd, buffer[:1])
	await(fd, unix.POLLHUP)
	_, second := sys.RawWrite(fd, buffer[:1])
	Sees(t, "writes to a closed peer", "<nil> true", first, second == unix.EPIPE)
	must(sys.Close(fd))

	must(sys.Close(listener))
	bt.Eventually(t, "a closed port refuses", func() bool { // A child of another test may briefly hold the descriptor.
		_, err = bt.DialTCP(addr)
		return errors.Is(err, syscall.ECONNREFUSED)
	})
}
