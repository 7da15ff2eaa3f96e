package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"millrace/meta"
	"millrace/meta/config"
	"millrace/netio/peer"
)

const listenAdvice = "--peer-listen HOST:PORT sets the peer port"

// bind opens the peer port. It sets the node's address if the choice implies one; otherwise locate finds it.
func (a *Agent) bind(ctx context.Context) (net.Listener, error) {
	known := a.list
	if len(known) == 0 {
		known = a.record.Peers
	}
	remote := ""
	if i := slices.IndexFunc(known, func(address string) bool { return !isLocal(ctx, address) }); i >= 0 {
		remote = known[i]
		if err := checkReachable(a.options.Settings, remote); err != nil {
			return nil, err
		}
	}
	listener, err := a.choosePort(ctx)
	if err == nil && remote != "" && listener.Addr().(*net.TCPAddr).IP.IsLoopback() {
		listener.Close()
		if config.IsLoopback(hostOf(a.listen)) {
			return nil, fmt.Errorf("the peer address %s is loopback, which %s on another host cannot reach: "+
				"use this host's name or address in --cluster and --peer-listen", a.listen, remote)
		}
		// Some distributions resolve the host's own name to a loopback address.
		listener, err = a.listenOn(ctx, ":"+portOf(a.listen), a.self.Address)
	}
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, fmt.Errorf("peer port: %w; is this node, or a copy of it, already running? "+
			"`ss -ltnp` shows the process, and %s", err, listenAdvice)
	} else if err != nil {
		return nil, fmt.Errorf("peer port: %w; %s", err, listenAdvice)
	}
	return listener, nil
}

func (a *Agent) choosePort(ctx context.Context) (net.Listener, error) {
	if l := a.options.Settings.Cluster.Listener; l != nil {
		return a.listenOn(ctx, net.JoinHostPort(l.Host, strconv.Itoa(l.Port)), "")
	}
	r := a.record
	if len(a.list) == 0 || slices.Contains(a.list, r.Address) {
		return a.listenOn(ctx, r.Listen, r.Address)
	}
	entries := a.list
	if s := a.options.Settings; s.NodeIDSet && s.NodeID >= 1 && int(s.NodeID) <= len(entries) {
		entries = append([]string{entries[s.NodeID-1]}, entries...)
	}
	for _, entry := range entries {
		if !slices.Contains(r.Peers, entry) {
			if listener, err := a.listenOn(ctx, entry, entry); err == nil {
				return listener, nil
			}
		}
	}
	if r.Listen != "" {
		if listener, err := a.listenOn(ctx, r.Listen, ""); err == nil {
			return listener, nil
		}
	}
	if host := hostOf(a.list[0]); config.IsLoopback(host) {
		return a.listenOn(ctx, net.JoinHostPort(host, "0"), "") // one more node on the same machine
	}
	return a.listenOn(ctx, ":"+portOf(a.list[0]), "")
}

func (a *Agent) listenOn(ctx context.Context, listen, address string) (net.Listener, error) {
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", listen)
	if err == nil {
		a.listen, a.self.Address = net.JoinHostPort(hostOf(listen), portOf(listener.Addr().String())), address
	}
	return listener, err
}

// isLocal reports whether an address belongs to this host.
func isLocal(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	probe, err := (&net.ListenConfig{}).Listen(ctx, "tcp", net.JoinHostPort(hostOf(address), "0"))
	return err == nil && probe.Close() == nil
}

// checkReachable refuses settings that work only on a single machine, given that the peer remote is on another one.
func checkReachable(s *config.Broker, remote string) error {
	var remedies []string
	if !s.Cluster.HasSecret() {
		remedies = append(remedies, "it needs the cluster's secret: add --cluster-secret FILE "+
			"(`millrace cluster secret FILE` creates one), "+
			"or in a compose file the same line for every node: `MILLRACE_CLUSTER_SECRET: SECRET`, made by `openssl rand -hex 32`")
	}
	if !slices.ContainsFunc(s.Listeners, func(l config.Listener) bool { return !config.IsLoopback(l.AdvertisedHost) }) {
		l := s.Listeners[0]
		remedies = append(remedies, fmt.Sprintf("it must not advertise %s to clients: "+
			"use --listen 0.0.0.0:%d, or set advertised.listeners (--advertise)", l.AdvertisedHost, l.Port))
	}
	if len(remedies) == 0 {
		return nil
	}
	return fmt.Errorf("this node's peer %s is on another host, or misspelled, so %s", remote, strings.Join(remedies, "; and "))
}

// locate determines this node's peer address. In order of preference, that is the --cluster entry at which it reached itself,
// the address that it advertises or is bound to, or the IP address from which it reaches the others. If patient is set, it
// returns "" while an entry that does not answer may yet turn out to be its own, such as a DNS name that is still being
// published, or while only the name of another member leads to it.
func (a *Agent) locate(answers []answer, patient bool) (string, error) {
	var own []string
	source, unsure, nameIsLate := "", false, false
	for _, r := range answers {
		listed := slices.Contains(a.list, r.asked)
		if _, unresolved := errors.AsType[*net.DNSError](r.err); unresolved && listed && r.asked == a.record.Address {
			nameIsLate = true
		}
		switch {
		case r.self && listed:
			own = append(own, r.asked)
		case r.err == nil && !r.self:
			source = r.source
		case r.err != nil && listed && !errors.Is(r.err, peer.ErrRefused):
			unsure = true
		}
	}
	host, advertised := hostOf(a.listen), a.advertised()
	bound := len(own) == 1 && (own[0] == a.listen || own[0] == a.self.Address)
	// A member whose own name is listed, and only does not resolve, has not moved to another entry, unless its port is bound to that.
	borrowed := nameIsLate && len(own) == 1 && !bound
	switch settled := a.settled(answers, own); {
	case settled != "":
		return settled, nil
	case len(own) > 1 && a.record.Address == "": // For a member, one of them is the stale name of another.
		return "", fmt.Errorf("%s in --cluster are the same node: list each node once", strings.Join(own, " and "))
	case len(own) == 1 && !bound && a.recordLeadsHere(answers) && a.namesAreWrong(answers):
		return a.record.Address, nil // The entry may be the stale name of another member, which has had to take its IP address.
	case len(own) == 1 && patient && (borrowed || a.mayBeStale(own[0], answers)):
		return "", delayf("%s leads to this node, but is the address of another member: correct that name; "+
			"if this node has moved there, it goes on after %v", own[0], locateTimeout)
	case len(own) == 1 && !borrowed:
		return own[0], nil
	case a.self.Address != "":
		return a.self.Address, nil
	case advertised != "":
		return advertised, nil
	case a.recordLeadsHere(answers):
		return a.record.Address, nil
	case host != "" && !net.ParseIP(host).IsUnspecified():
		return a.listen, nil
	case source == "" || unsure && patient:
		return "", nil
	}
	return net.JoinHostPort(source, portOf(a.listen)), nil
}

func (a *Agent) recordLeadsHere(answers []answer) bool {
	return slices.ContainsFunc(answers, func(r answer) bool { return r.self && r.asked == a.record.Address })
}

// namesAreWrong reports whether an entry of --cluster does not resolve, or two lead to the same member.
func (a *Agent) namesAreWrong(answers []answer) bool {
	reached := map[uint64]bool{}
	for _, r := range answers {
		if !slices.Contains(a.list, r.asked) {
			continue
		}
		if _, unresolved := errors.AsType[*net.DNSError](r.err); unresolved || reached[r.id.Member] {
			return true
		}
		reached[r.id.Member] = r.id.Member != 0
	}
	return false
}

// mayBeStale reports whether an entry that leads to this member is known as the address of another one. A node keeps its
// address until it stops, so one that took a stale name for its own would be unreachable once the name is corrected.
func (a *Agent) mayBeStale(entry string, answers []answer) bool {
	if entry == a.listen || entry == a.self.Address { // The port is bound to it.
		return false
	}
	return slices.Contains(a.record.Peers, entry) || slices.ContainsFunc(answers, func(r answer) bool {
		own := slices.IndexFunc(r.Members, func(m meta.Member) bool { return m.NodeID == a.self.NodeID })
		return own >= 0 && r.Members[own].Address != entry && slices.Contains(addresses(r.Members), entry)
	})
}

// settled returns the --cluster entry that is known to be this node's, even if the stale name of another member resolves to
// this node too, or "". own holds the entries that reach this node. Before a cluster exists it returns "", since two such
// entries are then a mistake in the list.
func (a *Agent) settled(answers []answer, own []string) string {
	if a.record.Address == "" && !slices.ContainsFunc(answers, func(r answer) bool { return r.id.ClusterID != "" }) {
		return ""
	}
	advertised := a.advertised()
	taken := slices.ContainsFunc(answers, func(r answer) bool { return r.asked == advertised && r.err == nil && !r.self })
	switch {
	case slices.Contains(a.list, advertised) && (advertised == a.record.Address || !taken):
		return advertised
	case slices.Contains(own, a.record.Address):
		return a.record.Address
	}
	return ""
}

// advertised returns the configured advertised peer address if it differs from the listen address, or "".
func (a *Agent) advertised() string {
	l := a.options.Settings.Cluster.Listener
	if l == nil || l.AdvertisedHost == "" || l.AdvertisedPort == 0 || l.AdvertisedHost == l.Host && l.AdvertisedPort == l.Port {
		return ""
	}
	return net.JoinHostPort(l.AdvertisedHost, strconv.Itoa(l.AdvertisedPort))
}

func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address)
	return host
}

func portOf(address string) string {
	_, port, _ := net.SplitHostPort(address)
	return port
}
