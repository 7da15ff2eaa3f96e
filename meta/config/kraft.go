package config

import (
	"net"
	"slices"
	"strconv"
	"strings"
)

const (
	processRoles        = "process.roles"
	controllerListeners = "controller.listener.names"
	secretFile          = "millrace.cluster.secret.file"
	secretValue         = "millrace.cluster.secret"
)

func (p *brokerParser) controllerListenerNames() []string {
	return slices.Collect(splitList(strings.ToUpper(p.value(controllerListeners).Text)))
}

func (p *brokerParser) hasSecret() bool { return p.isSet(secretFile) || p.isSet(secretValue) }

// standsAlone reports whether a KRaft node should run as a standalone broker. That is so if it is the only member of its
// quorum, its address is not loopback, and it has no cluster secret, without which no other node could join it there.
func (p *brokerParser) standsAlone() bool {
	addresses := p.peerAddresses()
	if len(addresses) != 1 || p.hasSecret() || !slices.Contains(p.value(processRoles).List, "controller") {
		return false
	}

	host, port, _ := splitHostPort(addresses[0])
	bound, _ := parseEndpoints(p.value("listeners").List) // Errors are reported by p.listeners.
	advertised, _ := parseEndpoints(p.value("advertised.listeners").List)
	own := slices.ContainsFunc(bound, func(e endpoint) bool { return e.port == port }) &&
		slices.ContainsFunc(slices.Concat(bound, advertised), func(e endpoint) bool { return strings.EqualFold(e.host, host) })
	if voters := p.value(quorumVoters).Text; voters != "" {
		id := p.value("node.id")
		if p.isSet("broker.id") {
			id = p.value("broker.id")
		}
		own = strings.HasPrefix(voters, id.Text+"@")
	}
	return own && !IsLoopback(host)
}

// fitQuorum derives millrace's cluster settings from the settings of a KRaft cluster.
func (p *brokerParser) fitQuorum() {
	if len(p.value(quorumVoters).List) >= 5 && !p.isSet("millrace.meta.voters") {
		p.derive("millrace.meta.voters", 5, quorumVoters)
	}
	if !p.isSet(processRoles) {
		return
	}
	if p.isSet(heartbeatInterval) && !p.isSet(sessionTimeout) { // The interval was chosen for Kafka's longer default timeout.
		// p.value returns Kafka's default here, which thus replaces the cluster's shorter one.
		p.derive(sessionTimeout, p.value(sessionTimeout).Number, heartbeatInterval)
	}
	if !slices.Contains(p.value(processRoles).List, "controller") {
		p.notice(processRoles, "every node is both broker and controller: the quorum's addresses must be those of millrace nodes")
	}
}

// fitControllerListeners keeps at most one of Kafka's controller listeners, to become the peer listener of a cluster's node. It
// removes the others from bound and advertised. A single broker keeps one only if it has no other listener.
func (p *brokerParser) fitControllerListeners(bound []endpoint, advertised map[string]endpoint) []endpoint {
	wanted := p.clustered
	for _, name := range p.controllerListenerNames() {
		i := slices.IndexFunc(bound, func(e endpoint) bool { return e.name == name })
		switch {
		case i < 0:
		case wanted || len(bound) == 1:
			bound[i].host = p.controllerHost(bound[i])
			wanted = false
			continue
		case p.clustered:
			p.notice(controllerListeners, "listener "+name+" is not opened: a node has one peer listener")
		default:
			p.notice(controllerListeners, "listener "+name+" is not opened: this is a single broker; "+
				"others can join it once it has "+bootstrapServers+" and "+secretFile)
		}
		bound = slices.DeleteFunc(bound, func(e endpoint) bool { return e.name == name })
		delete(advertised, name)
	}
	return bound
}

// controllerHost returns the host to bind a controller listener to. Without a secret only loopback peers are accepted, so a
// wildcard is narrowed to the node's loopback address in the quorum.
func (p *brokerParser) controllerHost(e endpoint) string {
	if isWildcard(e.host) && !p.hasSecret() {
		for _, address := range p.peerAddresses() {
			if host, port, _ := net.SplitHostPort(address); IsLoopback(host) && port == strconv.Itoa(e.port) {
				return host
			}
		}
	}
	return e.host
}

// OnHost returns the settings with the machine's name as the advertised host of each listener that has none, as in Kafka. A
// cluster that is not configured with KRaft settings advertises peer hosts instead; see AsNode.
func (b *Broker) OnHost(hostName func() string) *Broker {
	if b.Cluster.Enabled && !b.KRaft {
		return b
	}
	named := *b
	named.Listeners = slices.Clone(b.Listeners)
	for i, l := range named.Listeners {
		if l.AdvertisedHost == "" {
			named.Listeners[i].AdvertisedHost = hostName()
		}
	}
	return &named
}
