package brokertest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"syscall"
)

// The ports of FreeAddrs lie below the ephemeral range, so the kernel gives none away while its broker is down.
const (
	portMin   = 22_000
	portCount = 10_000
)

// FreeAddrs returns n loopback addresses that no other test, in any process, gets until this process ends.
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

// claimPort binds an abstract Unix socket named after a free port, and leaves it open.
func claimPort(port int) error {
	probe, err := bindSocket(syscall.AF_INET, &syscall.SockaddrInet4{Port: port})
	if err != nil {
		return err
	}
	syscall.Close(probe)
	_, err = bindSocket(syscall.AF_UNIX, &syscall.SockaddrUnix{Name: fmt.Sprint("@millrace-test-port-", port)})
	return err
}

// bindSocket does not listen: a child that is being forked could keep a listener open, and the broker out.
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
