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
	bt.Require(t, "whether a second listener gets EADDRINUSE", errors.Is(err, syscall.EADDRINUSE), true)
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
	bt.Require(t, "whether a read without input gets EAGAIN", err == unix.EAGAIN, true)
	bt.Require(t, "the poll events without input", sys.Poll(fd, unix.POLLIN), 0)
	client.SetReadDeadline(time.Now().Add(time.Millisecond))
	_, err = client.Read(buffer)
	bt.Require(t, "whether a read exceeds its deadline", errors.Is(err, os.ErrDeadlineExceeded), true)
	client.SetReadDeadline(time.Time{})

	client.Write([]byte("ab"))
	must(client.(interface{ CloseWrite() error }).CloseWrite())
	await(fd, unix.POLLRDHUP)
	peeked, _ := sys.Peek(fd, buffer)
	read, _ := sys.RawRead(fd, buffer)
	end, err := sys.RawRead(fd, buffer)
	bt.Require(t, "the bytes peeked after a half-close", peeked, 2)
	bt.Require(t, "the bytes read after a half-close", read, 2)
	bt.Require(t, "the bytes read at the end of input", end, 0)
	bt.Require(t, "the error at the end of input", err, nil)
	bt.Require(t, "the error and hang-up events after a half-close", sys.Poll(fd, 0), 0)

	written := 0
	for n := 0; err == nil; written += max(n, 0) {
		n, err = sys.Writev(fd, [][]byte{buffer[:1], buffer[1:]}, new(sys.Iovecs))
	}
	bt.Require(t, "whether a write to a full window gets EAGAIN", err == unix.EAGAIN, true)
	must(sys.Close(fd))
	received, err := io.Copy(io.Discard, client)
	bt.Require(t, "the bytes received after the descriptor is closed", int(received), written)
	bt.Require(t, "the error of reading them", err, nil)

	client, fd = connect()
	client.Write([]byte("a"))
	await(fd, unix.POLLIN)
	must(sys.Close(fd))
	_, err = client.Read(buffer)
	bt.Require(t, "whether a close with unread input resets the peer", errors.Is(err, syscall.ECONNRESET), true)

	client, fd = connect()
	must(client.Close())
	await(fd, unix.POLLRDHUP)
	_, first := sys.RawWrite(fd, buffer[:1])
	await(fd, unix.POLLHUP)
	_, second := sys.RawWrite(fd, buffer[:1])
	bt.Require(t, "the error of the first write to a closed peer", first, nil)
	bt.Require(t, "whether the second write gets EPIPE", second == unix.EPIPE, true)
	must(sys.Close(fd))

	must(sys.Close(listener))
	bt.Eventually(t, "a closed port refuses", func() bool { // A child of another test may briefly hold the descriptor.
		_, err = bt.DialTCP(addr)
		return errors.Is(err, syscall.ECONNREFUSED)
	})
}
