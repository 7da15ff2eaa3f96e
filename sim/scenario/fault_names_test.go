//go:build sim

package scenario

import (
	"maps"
	"net/netip"
	"strings"
	"time"

	"millrace/diskio/disktest"
	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// useNames makes the nodes know each other by name and listen for peers on every address, like the pods of a StatefulSet.
func (s *simulation) useNames() {
	var peers []string
	for _, n := range s.Nodes {
		n.Host().SetName(lab.NameOf(n))
		ip := n.Host().Addr.String()
		peers, n.PeerAddr = append(peers, strings.Replace(n.PeerAddr, ip, lab.NameOf(n), 1)), strings.Replace(n.PeerAddr, ip, "0.0.0.0", 1)
	}
	for _, n := range s.Nodes {
		n.List = strings.Join(peers, ",")
	}
	s.named = true
}

// nameFaults restart the node whose name resolves wrongly, since only a new connection looks the name up.
func (s *simulation) nameFaults() []fault {
	if !s.named {
		return nil
	}
	restartAs := func(n *bt.Node, answer *kernel.Host) (undo func()) {
		s.kill(n)
		defer n.Spawn(s.T)
		return kernel.Misresolve(lab.NameOf(n), answer)
	}
	return []fault{
		{"late name", needsNode, func(n *bt.Node) func() { return restartAs(n, nil) }},
		// A node without data that reaches no member takes two names of itself for a mistake in --cluster.
		{"wrong name", needsNode | needsReplicas, func(n *bt.Node) func() { return restartAs(n, bt.Pick(s.Others(n)...).Host()) }},
		{"new addresses", 0, func(*bt.Node) func() {
			for _, n := range s.Nodes {
				n.Host().LoseConnections(netip.MustParseAddrPort(n.PeerAddr).Port())
			}
			return func() {}
		}},
		{"clone", needsAllNodes | needsReplicas, s.clone},
	}
}

// clone starts a second process on another host, on a snapshot of a running node's disk. It must give up.
func (s *simulation) clone(n *bt.Node) (end func()) {
	addrs, err := bt.FreeAddrs(2)
	s.Check(err)
	clone := *n
	clone.Broker, clone.Settings = &bt.Broker{Addr: addrs[0], AdminAddr: addrs[1], DataDir: n.DataDir}, maps.Clone(n.Settings)
	delete(clone.Settings, "millrace.mqtt.listeners")
	clone.SetDisk(n.Disk().Crash(disktest.CrashKeep))
	s.Await("the original is ready", n.Ready)
	clone.Spawn(s.T)
	return func() {
		for began := time.Now(); clone.Alive(); time.Sleep(100 * time.Millisecond) {
			if time.Since(began) > bt.Patience {
				s.T.Fatalf("the clone of node %d still runs: %s", n.ID, lastLine(&clone))
			}
		}
	}
}
