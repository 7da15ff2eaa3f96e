package kernel

import (
	"fmt"
	"io"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

const firstDescriptor = 3

// file is what a descriptor refers to: a socket, a listener, an eventfd, a timerfd or a file on a disk.
type file struct {
	fd     int
	owner  *Process
	closed bool

	// Readiness goes to the poller if there is one, and otherwise to the goroutines that block in package net.
	poller             *Poller
	pending            uint32
	readable, writable chan struct{}

	socket  *socket
	address netip.AddrPort // of a listener
	backlog []*socket
	timer   *time.Timer
	content io.ReaderAt
}

// newFile takes the lowest free descriptor, as Linux does, so that the use of a stale one meets another file.
func newFile(owner *Process) *file {
	f := &file{fd: len(world.files), owner: owner, readable: make(chan struct{}, 1), writable: make(chan struct{}, 1)}
	if free := slices.Index(world.files[firstDescriptor:], nil); free >= 0 {
		f.fd = firstDescriptor + free
	} else {
		world.files = append(world.files, nil)
	}
	world.files[f.fd] = f
	return f
}

// fileOf panics where Linux would return EBADF, because that is always a bug of the caller.
func fileOf(fd int) *file {
	if fd < 0 || fd >= len(world.files) || world.files[fd] == nil || world.files[fd].owner != Self() {
		panic(fmt.Sprintf("system call on descriptor %d, which is not open", fd))
	}
	return world.files[fd]
}

func (f *file) notify(events uint32) {
	switch {
	case f == nil || f.closed || events == 0:
	case f.poller != nil:
		f.poller.report(f, events)
	default:
		if events&unix.EPOLLIN != 0 {
			signal(f.readable)
		}
		if events&unix.EPOLLOUT != 0 {
			signal(f.writable)
		}
	}
}

func (f *file) close() {
	if f.closed {
		return
	}
	f.closed, f.poller, world.files[f.fd] = true, nil, nil
	close(f.readable)
	close(f.writable)
	delete(world.listeners, f.address)
	for _, s := range f.backlog {
		s.resetOnClose = true
		s.close()
	}
	if f.socket != nil {
		f.socket.close()
	}
}

// accept returns the oldest waiting connection of a listener, or nil.
func (f *file) accept() *file {
	if len(f.backlog) == 0 {
		return nil
	}
	accepted := newFile(f.owner)
	accepted.socket, f.backlog = f.backlog[0], f.backlog[1:]
	accepted.socket.file = accepted
	if len(f.backlog) > 0 {
		f.notify(unix.EPOLLIN) // Listeners are level-triggered.
	}
	return accepted
}
