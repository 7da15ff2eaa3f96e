package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"millrace/meta/config"
	"millrace/netio/peer"
	"millrace/node/membership"
)

const (
	dialTimeout = 3 * time.Second
	// queryTimeout is longer, because a node that has completed a handshake is there, and at worst busy.
	queryTimeout  = 10 * time.Second
	roundTripSlow = 50 * time.Millisecond
)

// visit is the result of contacting one peer address.
type visit struct {
	address   string
	hasSecret bool // Whether doctor was given a cluster secret.
	err       error
	identity  peer.Identity
	roundTrip time.Duration
	setup     *setup // The peer's settings, or nil if it is not serving or is silent.
	silent    bool   // Whether the query for its settings timed out.
}

// Peers checks the nodes that are listed in the settings or recorded in the data directories, and the other members that those
// nodes report. If configured is set, the settings are this node's own and are checked too. For a single broker, Peers checks
// only the default replication factor.
func Peers(ctx context.Context, settings *config.Broker, configured bool) []Finding {
	clusterID, addresses, err := membership.Remembered(settings.DataDirs)
	if err != nil {
		return []Finding{{Check: "cluster membership", Level: Serious, Found: "unreadable", Says: err.Error()}}
	}
	addresses = append(addresses, settings.Cluster.Addresses...)
	if len(addresses) == 0 {
		return replicaShortage(settings, 1)
	}
	secret, err := membership.Secret(settings.Cluster)
	if err != nil {
		return []Finding{{Check: "cluster secret", Level: Serious, Found: "unusable", Says: err.Error()}}
	}
	visits := visitAll(ctx, nil, addresses, secret)
	for _, v := range visits {
		if v.setup != nil && (clusterID == "" || clusterID == v.identity.ClusterID) {
			addresses = append(addresses, v.setup.Peers...)
		}
	}
	visits = visitAll(ctx, visits, addresses, secret)
	var own *setup
	if configured {
		s := setupOf(settings, config.NewResolver(settings, nil, nil), len(visits))
		own = &s
	}
	return append(judgePeers(visits, clusterID, own), replicaShortage(settings, len(visits))...)
}

// visitAll contacts, in parallel, each address that is not yet in visits, and appends the results.
func visitAll(ctx context.Context, visits []*visit, addresses []string, secret []byte) []*visit {
	var visiting sync.WaitGroup
	for _, address := range addresses {
		if !slices.ContainsFunc(visits, func(v *visit) bool { return v.address == address }) {
			v := &visit{address: address, hasSecret: secret != nil}
			visits = append(visits, v)
			visiting.Go(func() { v.err = v.run(ctx, secret) })
		}
	}
	visiting.Wait()
	return visits
}

func (v *visit) run(ctx context.Context, secret []byte) error {
	dialing, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	network := peer.New(peer.Options{Secret: secret})
	defer network.Close()
	conn, err := network.Dial(dialing, v.address, peer.Discovery)
	if err != nil {
		return err
	}
	v.identity, v.roundTrip = conn.Remote(), dialTimeout
	for range 3 { // a TCP connect is one round trip; the fastest is the least disturbed
		began := time.Now()
		probe, err := new(net.Dialer).DialContext(dialing, "tcp", conn.RemoteAddr().String())
		if err != nil {
			return err
		}
		v.roundTrip = min(v.roundTrip, time.Since(began))
		probe.Close()
	}
	network.SetIdentity(peer.Identity{ClusterID: v.identity.ClusterID, Recovery: v.identity.Recovery, NodeID: -1})
	if v.identity.ClusterID == "" {
		return nil
	}
	asking, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	if s, err := querySetup.AskAt(asking, network, v.address, struct{}{}); err == nil {
		v.setup = &s
	} else {
		v.silent = asking.Err() != nil
	}
	return nil
}

// judgePeers turns the visits into findings. The peers must belong to the cluster clusterID or, if that is empty, to the
// cluster of the first peer.
func judgePeers(visits []*visit, clusterID string, own *setup) (found []Finding) {
	expected, spread := peer.Identity{ClusterID: clusterID}, false
	for _, v := range visits {
		expected.ClusterID = cmp.Or(expected.ClusterID, v.identity.ClusterID)
		if expected.ClusterID == v.identity.ClusterID {
			expected.Recovery = max(expected.Recovery, v.identity.Recovery)
		}
		host, _, _ := net.SplitHostPort(v.address)
		spread = spread || !config.IsLoopback(host)
	}
	var weakest *setup
	var nodes []*setup
	for _, v := range visits {
		found = append(found, v.finding(expected))
		if v.setup != nil && v.identity.ClusterID == expected.ClusterID {
			found = append(found, v.setup.advertised(fmt.Sprint("node ", v.identity.NodeID), spread))
			nodes = append(nodes, v.setup)
			if weakest == nil || v.setup.MinISR < weakest.MinISR {
				weakest = v.setup
			}
		}
	}
	if own != nil {
		found = append(found, own.advertised("these settings", spread))
		nodes = append(nodes, own)
	}
	found = append(found, security(nodes)...)
	found = append(found, compression(nodes)...)
	if s := cmp.Or(weakest, own); s != nil {
		found = append(found, s.durability())
	}
	return found
}

func (v *visit) finding(expected peer.Identity) Finding {
	f, id := Finding{Check: "peer " + v.address, Level: OK}, v.identity
	f.Found = fmt.Sprintf("node %d of cluster %s", id.NodeID, id.ClusterID)
	if id.ClusterID == "" {
		f.Found = "a node without a cluster"
	}
	f.Found += fmt.Sprintf(", round trip %v", v.roundTrip.Round(time.Microsecond))
	switch {
	case errors.Is(v.err, peer.ErrSecret) && !v.hasSecret:
		f.Level, f.Found, f.Repair = Warning, "cannot be checked without the cluster secret", "add --cluster-secret FILE"
	case errors.Is(v.err, peer.ErrSecret):
		f.Level, f.Found, f.Says = Serious, "secret not accepted", v.err.Error()
		f.Repair = "give doctor and every node the same file: --cluster-secret FILE"
	case errors.Is(v.err, peer.ErrNotPeer), errors.Is(v.err, peer.ErrVersion):
		f.Level, f.Found, f.Says = Serious, "speaks another protocol", v.err.Error()
		if !v.hasSecret && errors.Is(v.err, peer.ErrNotPeer) {
			f.Repair = "if this is the peer port of a secured node without a cluster secret, run doctor as that node's user"
		}
	case v.err != nil:
		f.Level, f.Found, f.Says = Warning, "unreachable", v.err.Error()
		f.Repair = "start that node, or check the address, DNS and the firewall"
	case id.ClusterID != "" && id.ClusterID != expected.ClusterID:
		f.Level, f.Says = Serious, "it belongs to another cluster than "+expected.ClusterID
		f.Repair = "correct the address in --cluster"
	case id.ClusterID != "" && id.Recovery < expected.Recovery:
		f.Level, f.Says = Serious, "its cluster state predates a `millrace cluster recover`, so the others refuse it"
		f.Repair = "stop it; its log says how to rejoin"
	case v.silent:
		f.Level, f.Says = Warning, "it accepts links, but did not answer a query in time"
		f.Repair = "check its CPU and disks: `millrace cluster status` names a stalled directory"
	case v.setup == nil:
		f.Level, f.Says = Warning, "it is not serving yet"
		f.Repair = "its /readyz and its log show what it is waiting for"
	case v.roundTrip > roundTripSlow:
		f.Level, f.Says = Warning, "every acks=all request and every offset commit can take that much longer"
		f.Repair = "keep the nodes in one region"
	}
	return f
}
