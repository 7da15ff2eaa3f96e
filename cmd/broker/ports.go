package broker

import (
	"fmt"
	"net"
	"slices"
	"strconv"

	"millrace/meta/config"
)

// ownPort is an address that the broker is going to listen on. The kernel refuses the second of two that clash as if another
// process held the port.
type ownPort struct{ purpose, address string }

// ownPorts lists the addresses for clients and the admin endpoint.
func ownPorts(settings *config.Broker) (ports []ownPort) {
	for _, l := range settings.Listeners {
		ports = append(ports, ownPort{"listener " + l.Name + " (--listen)", net.JoinHostPort(l.Host, strconv.Itoa(l.Port))})
	}
	for _, l := range settings.MQTT.Listeners {
		ports = append(ports, ownPort{"listener " + l.Name() + " (--mqtt)", net.JoinHostPort(l.Host, strconv.Itoa(l.Port))})
	}
	return append(ports, ownPort{"the admin endpoint (millrace.admin.listen)", settings.AdminListen})
}

// clashes reports whether only one of the two addresses can be bound. It resolves names only if the ports are equal.
func (p ownPort) clashes(other ownPort) bool {
	_, port, _ := net.SplitHostPort(p.address)
	if _, otherPort, _ := net.SplitHostPort(other.address); port != otherPort || port == "" || port == "0" {
		return false
	}
	a, errA := net.ResolveTCPAddr("tcp", p.address)
	b, errB := net.ResolveTCPAddr("tcp", other.address)
	everywhere := func(ip net.IP) bool { return ip == nil || ip.IsUnspecified() }
	return errA == nil && errB == nil && (everywhere(a.IP) || everywhere(b.IP) || a.IP.Equal(b.IP) && a.Zone == b.Zone)
}

// checkOwnPorts refuses settings under which two of the broker's own listeners need the same port.
func checkOwnPorts(settings *config.Broker) error {
	ports := ownPorts(settings)
	if l := settings.Cluster.Listener; l != nil {
		ports = append(ports, ownPort{"the peer listener (--peer-listen)", net.JoinHostPort(l.Host, strconv.Itoa(l.Port))})
	}
	for i, p := range ports {
		if j := slices.IndexFunc(ports[:i], p.clashes); j >= 0 {
			return fmt.Errorf("%s on %s and %s on %s need the same port: give one of them another",
				ports[j].purpose, ports[j].address, p.purpose, p.address)
		}
	}
	return nil
}

// checkPeerAddress refuses the address for peers that a node has found in its list of peers, if it needs that port for clients.
func (b *Broker) checkPeerAddress(listen string) error {
	ports := ownPorts(b.config)
	if i := slices.IndexFunc(ports, ownPort{address: listen}.clashes); i >= 0 {
		return fmt.Errorf("this node's own peer address %s takes the port of its %s: --cluster (controller.quorum.bootstrap.servers) "+
			"lists the addresses for peers, not for clients, so give every node a list with other ports, or move the listener",
			listen, ports[i].purpose)
	}
	return nil
}
