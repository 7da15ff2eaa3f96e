package netio

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync"

	"millrace/internal/sys"
)

// limits enforces the total and per-address connection limits.
type limits struct {
	mu         sync.Mutex
	max        int
	perAddress int
	overrides  map[netip.Addr]int
	open       int
	by         map[netip.Addr]int
}

// descriptorsKept returns how many of the process's file descriptors are reserved for files: a quarter for segments and a quarter
// for everything else, each capped at what it can need, and at least 64 in all.
func descriptorsKept(limit uint64) uint64 { return max(64, min(limit/4, 16384)+min(limit/4, 1024)) }

func newLimits(o *Options) (*limits, error) {
	n := &limits{by: make(map[netip.Addr]int)}
	return n, n.set(o.ConnectionsMax, o.ConnectionsMaxPerAddress, o.ConnectionsMaxOverrides)
}

// set changes the limits. They apply only to new connections. most is lowered to what the limit of open files leaves, but not below
// 1. An override may name a host, so set can block on DNS. Addresses are unmapped, as those of accepted connections are, so that an
// IPv4 client matches on an IPv6 socket.
func (n *limits) set(most, perAddress int, overrides map[string]int) error {
	files, err := sys.OpenFilesMax()
	if err != nil {
		return fmt.Errorf("read limit of open files: %w", err)
	}
	if kept := descriptorsKept(files); files <= kept {
		most = 1
	} else if files-kept < uint64(most) {
		most = int(files - kept)
	}

	byAddress := make(map[netip.Addr]int, len(overrides))
	for name, limit := range overrides {
		if a, err := netip.ParseAddr(name); err == nil {
			byAddress[a.Unmap()] = limit
			continue
		}
		addresses, err := net.DefaultResolver.LookupNetIP(context.Background(), "ip", name)
		if err != nil {
			return fmt.Errorf("connections override for %s: %w", name, err)
		}
		for _, a := range addresses {
			byAddress[a.Unmap()] = limit
		}
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	n.max = most
	n.perAddress = perAddress
	n.overrides = byAddress
	return nil
}

// enter counts a new connection from a, or reports which limit it would exceed. Unix sockets have no address and are exempt, so
// that the operator can reach a broker that is at its limit. proxy.go also passes the zero address, to count a connection that
// waits for its header.
func (n *limits) enter(a netip.Addr) (full, addressFull bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	limit, ok := n.overrides[a]
	if !ok {
		limit = n.perAddress
	}
	if n.open >= n.max && a.IsValid() {
		return true, false
	}
	if n.by[a] >= limit && a.IsValid() {
		return false, true
	}

	n.open++
	n.by[a]++
	return false, false
}

// leave uncounts a closed connection from a.
func (n *limits) leave(a netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.open--
	n.by[a]--
	if n.by[a] == 0 {
		delete(n.by, a)
	}
}

func (n *limits) most() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.max
}

func (n *limits) count() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.open
}
