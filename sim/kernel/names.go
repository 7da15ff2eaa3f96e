package kernel

import (
	"net"
	"net/netip"
)

// SetName makes a name resolve to the host.
func (h *Host) SetName(name string) { world.names[name] = h }

// Misresolve answers the dialers of a name with another host, or with no such name if that is nil, until undo is called.
func Misresolve(name string, answer *Host) (undo func()) {
	world.wrongNames[name] = answer
	return func() { delete(world.wrongNames, name) }
}

// resolve parses an address. localhost and the unspecified address mean the host itself. overrides come before the true names.
func (h *Host) resolve(address string, overrides map[string]*Host) (netip.AddrPort, error) {
	name, port, err := net.SplitHostPort(address)
	if err != nil {
		return netip.AddrPort{}, err
	}
	named, overridden := overrides[name]
	if !overridden {
		named = world.names[name]
	}
	switch ip, err := netip.ParseAddr(name); {
	case name == "" || name == "localhost" || name == "127.0.0.1" || ip.IsUnspecified():
		name = h.Addr.String()
	case named != nil:
		name = named.Addr.String()
	case err != nil:
		return netip.AddrPort{}, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
	}
	return netip.ParseAddrPort(net.JoinHostPort(name, port))
}
