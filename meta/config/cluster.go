package config

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// DefaultPeerPort is the port of a peer address that names none.
const DefaultPeerPort = 9093

const peerListenerName = "PEER"

// Cluster holds the static settings of a node of a cluster.
type Cluster struct {
	// Enabled is set if there are Addresses, and by Broker.AsMember. The other fields are checked only then.
	Enabled bool
	// Addresses are the peers to ask, as HOST:PORT in lower case, in the order given and without duplicates.
	Addresses []string
	// Listener is the explicit peer listener or nil. AdvertisedHost is empty if it binds every address and is not advertised.
	Listener   *Listener
	SecretFile string
	Secret     Secret // Alternative to SecretFile.
	// PreviousSecretFile names the secret that is being replaced.
	PreviousSecretFile string
	Voters             int

	HeartbeatInterval    time.Duration
	SessionTimeout       time.Duration
	ReplicaLagMax        time.Duration
	LeaderImbalanceCheck time.Duration
	ShutdownWait         time.Duration

	ReplicaFetchBytes int // replica.fetch.max.bytes if it is above its default, and otherwise 0

	PlainReplication    bool // ReplicationEncryption is false.
	CompressReplication bool // ReplicationCompression is zstd.

	AutoLeaderRebalance bool
	RackAwareSelector   bool
	ControlledShutdown  bool
	StallFailover       bool
}

// StallMax returns how long a disk or a follower may hold up appends before it counts as stalled. A sick node gets as much time
// as a silent one, but no less than the cluster's default, because stalls are found by sampling.
func (c Cluster) StallMax() time.Duration {
	if !c.Enabled {
		return stallMin
	}
	return max(c.SessionTimeout, stallMin)
}

const stallMin = 3 * time.Second

// HasSecret reports whether the node has a cluster secret.
func (c Cluster) HasSecret() bool { return c.SecretFile != "" || c.Secret != "" }

// AsMember returns the settings for a node whose data directory belongs to a cluster, with or without a list of addresses:
// the cluster's defaults and checks apply, and the peer listener is not among Listeners. Of the parsed fields it replaces only Cluster,
// Listeners and Notices. Tier stays, since only the cluster state tells whether a store in the data directory is still needed.
func (b *Broker) AsMember() (*Broker, error) {
	if b.Cluster.Enabled {
		return b, nil
	}
	parsed, err := parseBroker(b.given, true /* member */)
	if err != nil {
		return nil, err
	}

	member := *b
	member.Cluster = parsed.Cluster
	member.Listeners = parsed.Listeners
	member.settings = parsed.settings
	member.Notices = parsed.Notices
	return &member, nil
}

// ParseMember is ParseBroker for a node whose data directory belongs to a cluster.
func ParseMember(settings Settings) (*Broker, error) { return parseBroker(settings, true /* member */) }

// AsNode returns the settings completed with the node id and peer host, which a node learns when it joins. Listeners on a
// wildcard address advertise that host.
func (b *Broker) AsNode(id int32, host string) *Broker {
	node := *b
	node.NodeID = id
	node.Listeners = slices.Clone(b.Listeners)
	for i := range node.Listeners {
		node.Listeners[i].AdvertisedHost = cmp.Or(node.Listeners[i].AdvertisedHost, host)
	}
	if !b.NodeIDSet {
		node.settings = Settings{"node.id": {Value: strconv.Itoa(int(id)), Origin: originCluster}}
		maps.Copy(node.settings, b.settings)
	}
	return &node
}

// originCluster is the Origin of a setting that the cluster assigned.
const originCluster = "the cluster"

// cluster parses the settings of a cluster's node, and records contradictions in p.faults. listener is the peer listener or nil.
// Durations that are not set get the cluster's defaults, also on a standalone broker.
func (p *brokerParser) cluster(listener *Listener) Cluster {
	duration := func(name string, unit time.Duration) time.Duration {
		n := p.value(name).Number
		if !p.isSet(name) {
			d := BrokerDefinition(name)
			n, _ = parseNumber(d.defaultFor(true), d.Type)
		}
		if n < 1 && p.clustered {
			p.fault(name, "must be at least 1 in a cluster")
		}
		return time.Duration(min(n, math.MaxInt64/int64(unit))) * unit
	}

	c := Cluster{
		Enabled:              p.clustered,
		Listener:             listener,
		SecretFile:           p.value(secretFile).Text,
		Secret:               Secret(p.value(secretValue).Text),
		PreviousSecretFile:   p.value(previousSecretFile).Text,
		Voters:               int(p.value("millrace.meta.voters").Number),
		HeartbeatInterval:    duration(heartbeatInterval, time.Millisecond),
		SessionTimeout:       duration(sessionTimeout, time.Millisecond),
		ReplicaLagMax:        duration("replica.lag.time.max.ms", time.Millisecond),
		LeaderImbalanceCheck: duration("leader.imbalance.check.interval.seconds", time.Second),
		ShutdownWait:         milliseconds(p.value("millrace.shutdown.wait.ms").Number),
		AutoLeaderRebalance:  p.value("auto.leader.rebalance.enable").Bool,
		RackAwareSelector:    p.isSet("replica.selector.class"),
		ControlledShutdown:   p.value("controlled.shutdown.enable").Bool,
		StallFailover:        p.value("millrace.stall.failover.enable").Bool,
		PlainReplication:     !p.value(ReplicationEncryption).Bool,
		CompressReplication:  p.compressesReplication(),
	}
	const fetchBytes = "replica.fetch.max.bytes"
	if n := p.number(fetchBytes); n > BrokerDefinition(fetchBytes).defaultValue().Number { // Every link gets the default anyway.
		c.ReplicaFetchBytes = int(n)
	}
	if c.Enabled {
		c.Addresses = p.peerAddresses()
	}

	if c.Enabled && c.SessionTimeout < 2*c.HeartbeatInterval {
		p.fault(sessionTimeout, fmt.Sprintf("is %d and must be at least twice %s (%d), or one late heartbeat fences a healthy node",
			c.SessionTimeout.Milliseconds(), heartbeatInterval, c.HeartbeatInterval.Milliseconds()))
	}
	if c.Secret != "" && c.SecretFile != "" {
		p.fault(secretValue, secretFile+" is set too: remove one of them")
	}
	if c.PreviousSecretFile != "" && !c.HasSecret() {
		p.fault(previousSecretFile, "is set without "+secretFile+": name the new secret there, or remove this setting")
	}
	if c.Enabled && !p.value("millrace.meta.fsync").Bool {
		p.fault("millrace.meta.fsync", "must be true in a cluster: a node that forgets its vote can elect two leaders")
	}
	return c
}

func (p *brokerParser) compressesReplication() bool {
	return p.value(ReplicationCompression).Text == "zstd"
}

func (p *brokerParser) peerAddresses() []string {
	addresses, _ := ParsePeerAddresses(p.value(bootstrapServers).Text) // both passed their Check
	voters, _ := ParsePeerAddresses(p.value(quorumVoters).Text)
	return append(addresses, slices.DeleteFunc(voters, func(a string) bool { return slices.Contains(addresses, a) })...)
}

// ParsePeerAddresses reads a list separated by commas, semicolons or white space. Quotes, which environment files tend to
// leave in, are ignored.
func ParsePeerAddresses(text string) ([]string, error) {
	var addresses []string
	for element := range strings.FieldsFuncSeq(text, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`,;"'`, r) }) {
		address, err := parsePeerAddress(element)
		if err != nil {
			return nil, err
		}
		if slices.Contains(addresses, address) {
			return nil, fmt.Errorf("%s is listed twice: each node needs an address of its own", address)
		}
		addresses = append(addresses, address)
	}
	return addresses, nil
}

// parsePeerAddress reads [ID@][NAME://]HOST[:PORT] and returns a canonical HOST:PORT, so that nodes can compare lists.
func parsePeerAddress(element string) (string, error) {
	text := regexp.MustCompile(`^(\d+@)?(\w+://)?|/$`).ReplaceAllString(element, "")
	host, port := text, DefaultPeerPort
	if _, err := parseAddress(text); err != nil && strings.Contains(text, ":") {
		host, port, err = splitHostPort(text)
		if err != nil {
			return "", err
		}
	}

	if ip, err := parseAddress(host); err == nil {
		host = ip
	} else {
		// Requiring a letter in the last label catches 10.0.0.256, a lone port, and a dot typed for the colon.
		host = strings.ToLower(host)
		if !regexp.MustCompile(`^([\w-]+\.)*[\w-]*[a-z][\w-]*\.?$`).MatchString(host) {
			return "", fmt.Errorf("%q is not HOST:PORT", element)
		}
	}

	if isWildcard(host) || port == 0 {
		return "", fmt.Errorf("other nodes cannot connect to %q: name the host and the port at which they reach it", element)
	}
	return net.JoinHostPort(host, strconv.Itoa(port)), nil
}

// takePeerListener removes the peer listener from the bound and the advertised endpoints. A standalone broker keeps a listener
// with a peer listener's name as a client listener, provided that it is configured like one. It returns the clients' endpoints, and
// the peer listener or nil. Problems go to p.faults.
func (p *brokerParser) takePeerListener(
	bound []endpoint, advertised map[string]endpoint, protocols map[string]string,
) ([]endpoint, *Listener) {
	names := append(p.controllerListenerNames(), peerListenerName)
	var clients, peers []endpoint
	for _, e := range bound {
		_, isAdvertised := advertised[e.name]
		fitsClients := protocols[e.name] != "" && (isAdvertised || !isWildcard(e.host))
		if slices.Contains(names, e.name) && (p.clustered || !fitsClients) {
			peers = append(peers, e)
		} else {
			clients = append(clients, e)
		}
	}
	if host, port, err := splitHostPort(p.value(peerListen).Text); err == nil {
		peers = append(peers, endpoint{name: peerListenerName, host: host, port: port})
	}
	if len(peers) == 0 {
		return clients, nil
	}

	e := peers[0]
	protocol := protocols[e.name]
	switch {
	case len(peers) > 1:
		p.fault("listeners", "there is more than one peer listener: keep one of --peer-listen, the entry PEER and those in "+
			"controller.listener.names")
	case len(clients) == 0 && len(bound) > 0:
		p.fault("listeners", "has only the peer listener "+e.name+", but every node is also a broker: "+
			"add PLAINTEXT://HOST:PORT, or retire this controller and list the brokers as the quorum")
	case slices.ContainsFunc(clients, e.conflicts):
		p.fault("listeners", fmt.Sprintf("port %d cannot serve both clients and peers: give --listen and --peer-listen "+
			"different ports", e.port))
	case protocol != "" && protocol != plaintext && !p.hasSecret():
		p.fault("listeners", fmt.Sprintf("peer listener %s cannot speak %s: give every node --cluster-secret FILE or "+
			"MILLRACE_CLUSTER_SECRET, which turns on mutual TLS between them instead", e.name, protocol))
	}

	a, ok := advertised[e.name]
	delete(advertised, e.name)
	if !ok && !isWildcard(e.host) {
		a = e
	}
	return clients, &Listener{Name: e.name, Protocol: plaintext, Host: e.host, Port: e.port, AdvertisedHost: a.host, AdvertisedPort: a.port}
}
