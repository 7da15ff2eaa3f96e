package cluster

import (
	"os/exec"

	"millrace/test/brokertest"
)

// The ways in which a firewall rejects a packet. Both make a new connection fail with ECONNREFUSED, but only a reset closes an
// established one.
const (
	withICMP  = "reject"
	withReset = "reject with tcp reset"
)

// addFirewalls gives each node an empty firewall, which heal empties again. It reports whether nftables is available.
func (l *lab) addFirewalls() bool {
	if !l.isolated || l.firewalls {
		return l.firewalls
	}
	const probe = "add table ip probe; add chain ip probe c; add rule ip probe c numgen random mod 2 0 reject; delete table ip probe"
	if out, err := exec.Command("nft", probe).CombinedOutput(); err != nil {
		l.t.Logf("NOT RUN: firewalls and lossy links, which need nftables: %v %s", err, out)
		return false
	}
	for _, n := range l.Nodes {
		l.runAt(n, "echo 0 >/proc/sys/net/ipv4/icmp_ratelimit; "+
			"nft 'add table ip lab; add chain ip lab input { type filter hook input priority 0; }'")
	}
	l.firewalls = true
	return true
}

// filter applies an nftables statement to the TCP packets that one node gets from another. Resets pass, as they may be the
// answer of the other's firewall.
func (l *lab) filter(from, to *brokertest.Node, statement string) {
	l.runAt(to, "nft 'add rule ip lab input ip saddr %s tcp flags & rst == 0 %s'", l.ip(from), statement)
}

// reject is cutOff by firewalls that answer withICMP or withReset. It needs addFirewalls.
func (l *lab) reject(n *brokertest.Node, answer string) {
	for _, other := range l.Others(n) {
		l.filter(n, other, answer)
		l.filter(other, n, answer)
	}
}
