package launch

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"syscall"
)

// FreeAddrs picks ports below the ephemeral range, so that no outgoing connection gets a broker's port while the broker is down.
const (
	portMin   = 22_000
	portCount = 10_000
)

// FreeAddrs returns n free loopback addresses. They stay reserved against FreeAddrs in any process until this process exits.
func FreeAddrs(n int) (addrs []string, err error) {
	for i, first := 0, rand.IntN(portCount); len(addrs) < n; i++ {
		if i == portCount {
			return nil, errors.New("all ports for test brokers are taken")
		}
		port := portMin + (first+i)%portCount
		if err := claimPort(port); err == nil {
			addrs = append(addrs, fmt.Sprint("127.0.0.1:", port))
		} else if !errors.Is(err, syscall.EADDRINUSE) {
			return nil, fmt.Errorf("claim port %d: %w", port, err)
		}
	}
	return addrs, nil
}

// claimPort checks that a port is free, and reserves it by binding an abstract Unix socket named after it, which is never closed.
func claimPort(port int) error {
	probe, err := bindSocket(syscall.AF_INET, &syscall.SockaddrInet4{Port: port})
	if err != nil {
		return err
	}
	syscall.Close(probe)
	_, err = bindSocket(syscall.AF_UNIX, &syscall.SockaddrUnix{Name: fmt.Sprint("@millrace-test-port-", port)})
	return err
}

// bindSocket binds a socket without listening on it: a child that is being forked could hold a listener open, and so keep the
// broker from binding the port.
func bindSocket(domain int, addr syscall.Sockaddr) (fd int, err error) {
	fd, err = syscall.Socket(domain, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	if err = errors.Join(syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1), syscall.Bind(fd, addr)); err != nil {
		syscall.Close(fd)
		return -1, err
	}
	return fd, nil
}
