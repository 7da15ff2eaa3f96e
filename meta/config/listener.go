package config

import (
	"errors"
	"fmt"
	"iter"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// plaintext is the security protocol without TLS or SASL.
const plaintext = "PLAINTEXT"

func splitList(text string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for element := range strings.SplitSeq(text, ",") {
			element = strings.TrimSpace(element)
			if element != "" && !yield(element) {
				return
			}
		}
	}
}

func cutLast(s string, sep byte) (before, after string, found bool) {
	if i := strings.LastIndexByte(s, sep); i >= 0 {
		return s[:i], s[i+1:], true
	}
	return s, "", false
}

func parseAddress(text string) (string, error) {
	a, err := netip.ParseAddr(strings.Trim(text, "[]"))
	if err != nil {
		return "", err
	}
	return a.Unmap().String(), nil
}

func splitHostPort(text string) (host string, port int, err error) {
	host, number, err := net.SplitHostPort(text)
	if err != nil {
		return "", 0, fmt.Errorf("%q is not HOST:PORT", text)
	}
	port, err = strconv.Atoi(number)
	if err != nil || port < 0 || port > 65535 {
		return "", 0, fmt.Errorf("port %q is not 0 to 65535", number)
	}
	return host, port, nil
}

type endpoint struct {
	name, host string
	port       int
}

// parseEndpoints reads NAME://HOST:PORT,...; names are upper case.
func parseEndpoints(list []string) ([]endpoint, error) {
	var endpoints []endpoint
	for _, text := range list {
		name, address, ok := strings.Cut(text, "://")
		if !ok || name == "" {
			return nil, fmt.Errorf("%q is not NAME://HOST:PORT", text)
		}
		host, port, err := splitHostPort(address)
		if err != nil {
			return nil, err
		}

		e := endpoint{name: strings.ToUpper(name), host: host, port: port}
		for _, other := range endpoints {
			if other.name == e.name {
				return nil, fmt.Errorf("listener %s is listed twice", e.name)
			}
		}
		endpoints = append(endpoints, e)
	}

	if len(endpoints) == 0 {
		return nil, errors.New("no listener is named")
	}
	return endpoints, nil
}

// isWildcard reports whether host means all addresses. Clients cannot connect to such a host.
func isWildcard(host string) bool {
	if host == "" {
		return true
	}
	a, err := netip.ParseAddr(host)
	return err == nil && a.IsUnspecified()
}

// IsLoopback reports whether host is reachable only from this machine.
func IsLoopback(host string) bool {
	a, err := netip.ParseAddr(host)
	return host == "localhost" || (err == nil && a.Unmap().IsLoopback())
}

// IsOwnHost reports whether an HTTP Host header is an IP address, localhost or own, the name that the listener is bound to. Any
// other name may be that of a site that has pointed it at the listener.
func IsOwnHost(host, own string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	_, err := netip.ParseAddr(host)
	return err == nil || strings.EqualFold(host, "localhost") || (own != "" && strings.EqualFold(host, own))
}

// parseProtocols reads NAME:PROTOCOL,....
func parseProtocols(text string) (map[string]string, error) {
	protocols := map[string]string{}
	for element := range splitList(text) {
		name, protocol, ok := strings.Cut(element, ":")
		name = strings.ToUpper(strings.TrimSpace(name))
		protocol = strings.ToUpper(strings.TrimSpace(protocol))
		if !ok || name == "" {
			return nil, fmt.Errorf("%q is not NAME:PROTOCOL", element)
		}

		switch protocol {
		case plaintext, "SSL", "SASL_PLAINTEXT", "SASL_SSL":
		default:
			return nil, fmt.Errorf("protocol %q of %s is not one of PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL", protocol, name)
		}
		if _, twice := protocols[name]; twice {
			return nil, fmt.Errorf("listener %s is listed twice", name)
		}
		protocols[name] = protocol
	}
	return protocols, nil
}

// conflicts reports whether two listeners would bind the same port of the same address.
func (e endpoint) conflicts(other endpoint) bool {
	return e.port != 0 && e.port == other.port && (e.host == other.host || isWildcard(e.host) || isWildcard(other.host))
}

// listeners combines the settings listeners, advertised.listeners and listener.security.protocol.map. It returns the clients'
// listeners, and the peer listener or nil. Problems go to p.faults.
func (p *brokerParser) listeners() (listeners []Listener, peer *Listener) {
	bound := p.endpoints("listeners")
	protocols, err := parseProtocols(p.value("listener.security.protocol.map").Text)
	if err != nil {
		p.fault("listener.security.protocol.map", err.Error())
		return nil, nil
	}

	advertised := map[string]endpoint{}
	for _, e := range p.advertised() {
		advertised[e.name] = e
	}
	bound = p.fitControllerListeners(bound, advertised)
	bound, peer = p.takePeerListener(bound, advertised, protocols)

	for i, e := range bound {
		for _, other := range bound[:i] {
			if e.conflicts(other) {
				p.fault("listeners", fmt.Sprintf("listeners %s and %s both bind port %d", other.name, e.name, e.port))
			}
		}

		l := Listener{Name: e.name, Protocol: protocols[e.name], Host: e.host, Port: e.port}
		if l.Protocol == "" {
			p.fault("listeners", fmt.Sprintf("listener %s has no protocol: add %s:PLAINTEXT to "+
				"listener.security.protocol.map", e.name, e.name))
		}

		a, isAdvertised := advertised[e.name]
		delete(advertised, e.name)
		switch {
		case isAdvertised:
		case e.host == "", isWildcard(e.host) && p.clustered:
			a.port = e.port // Broker.OnHost or AsNode adds the host
		case isWildcard(e.host):
			p.fault("listeners", fmt.Sprintf("listener %s binds every address (%s), which clients cannot be told to connect "+
				"to: set advertised.listeners=%s://HOST:%d with a name or address that they reach (--advertise HOST:PORT)",
				e.name, net.JoinHostPort(e.host, strconv.Itoa(e.port)), e.name, e.port))
		default:
			a = e
			if _, set := p.settings["listeners"]; !set {
				a.host = "localhost"
			}
		}
		l.AdvertisedHost, l.AdvertisedPort = a.host, a.port
		listeners = append(listeners, l)
	}

	for name := range advertised {
		p.fault("advertised.listeners", fmt.Sprintf("listener %s is advertised but not in listeners: add it there, or leave it out here; "+
			"--listen replaces all listeners, and takes them as %[1]s://HOST:PORT,...", name))
	}
	return listeners, peer
}

func (p *brokerParser) advertised() []endpoint {
	if p.value("advertised.listeners").Text == "" {
		return nil
	}
	endpoints := p.endpoints("advertised.listeners")
	for _, e := range endpoints {
		if e.host != "" && isWildcard(e.host) {
			p.fault("advertised.listeners", fmt.Sprintf("%s://%s advertises every address, which clients cannot connect to: "+
				"name one that they reach",
				e.name, net.JoinHostPort(e.host, strconv.Itoa(e.port))))
		}
	}
	return endpoints
}

func (p *brokerParser) endpoints(name string) []endpoint {
	v := p.value(name)
	endpoints, err := parseEndpoints(v.List)
	if err != nil && !p.bad[name] {
		p.fault(name, err.Error())
	}
	return endpoints
}

// AllListeners returns the Kafka listeners, and those of the admin endpoint and MQTT that use TLS.
func (b *Broker) AllListeners() []Listener {
	return slices.Concat(b.Listeners, b.AdminListeners(), b.MQTT.tlsListeners())
}

// listenersFor returns the listeners on which a setting listener.name.* can have an effect.
func (b *Broker) listenersFor(name string) []Listener {
	_, setting := ofListener(name)
	if strings.HasPrefix(setting, "ssl.") {
		return b.AllListeners()
	}
	if setting == proxyAddresses {
		list := slices.Clone(b.Listeners)
		for _, l := range b.MQTT.Listeners {
			list = append(list, Listener{Name: l.Name()})
		}
		return list
	}
	return b.Listeners
}
