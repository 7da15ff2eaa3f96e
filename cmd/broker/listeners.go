package broker

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"syscall"

	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/netio"
)

// checkListeners refuses listeners that need the same port, and logs a warning if one accepts unauthenticated clients from other hosts.
func checkListeners(settings *config.Broker, log *slog.Logger) error {
	for _, l := range settings.Listeners {
		if !config.IsLoopback(l.Host) && (!settings.Access.Enabled || settings.Access.Logins[l.Name].Open) {
			log.Warn("listening beyond this host without authentication: whoever reaches the port can read, write and delete everything",
				"listener", l.Name, "address", net.JoinHostPort(l.Host, strconv.Itoa(l.Port)))
			break
		}
	}
	return checkOwnPorts(settings)
}

// resolvePorts returns the advertised address of each listener. It replaces port 0 by a free port, because the broker must
// register its addresses before it opens its listeners.
func resolvePorts(settings *config.Broker) ([]cluster.Endpoint, error) {
	var endpoints []cluster.Endpoint
	for i := range settings.Listeners {
		l := &settings.Listeners[i]
		e := cluster.Endpoint{Listener: l.Name, Host: l.AdvertisedHost, Port: int32(l.AdvertisedPort)}
		if e.Host == "" {
			e.Host = l.Host
		}
		if e.Port == 0 {
			port, err := freePort(l)
			if err != nil {
				return nil, fmt.Errorf("listener %s: %w", l.Name, err)
			}
			e.Port = int32(port)
		}
		endpoints = append(endpoints, e)
	}
	return endpoints, nil
}

func freePort(l *config.Listener) (int, error) {
	if l.Port != 0 {
		return l.Port, nil
	}
	probe, err := net.Listen("tcp", net.JoinHostPort(l.Host, "0"))
	if err != nil {
		return 0, err
	}
	defer probe.Close()
	return probe.Addr().(*net.TCPAddr).Port, nil
}

func (b *Broker) netListeners(endpoints []cluster.Endpoint) []netio.Listener {
	var listeners []netio.Listener
	for i, l := range b.config.Listeners {
		port := l.Port
		if port == 0 && l.AdvertisedPort == 0 {
			port = int(endpoints[i].Port)
		}
		listeners = append(listeners, b.netListener(l.Name, l.Host, port))
	}
	return listeners
}

// netListener returns a listener with the options that Kafka and MQTT listeners share.
func (b *Broker) netListener(name, host string, port int) netio.Listener {
	l := netio.Listener{Name: name, Address: net.JoinHostPort(host, strconv.Itoa(port))}
	l.Proxies, l.ProxiesSetting = b.config.Proxies(name)
	if slices.ContainsFunc(l.Proxies, func(p netip.Prefix) bool { return p.Bits() == 0 }) {
		b.log.Warn("whoever reaches the port can claim any address in a PROXY header: list only the load balancers",
			"setting", l.ProxiesSetting, "address", l.Address)
	}
	return l
}

// listenHint adds advice to the error for a port that is in use.
func listenHint(err error) error {
	if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("%w (`ss -ltnp` shows which process it is, --listen HOST:PORT sets the port)", err)
	}
	return err
}
