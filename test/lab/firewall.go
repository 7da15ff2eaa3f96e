package lab

import (
	"os/exec"

	"millrace/test/brokertest"
)

// The ways in which a firewall rejects a packet. Both make a new connection fail with ECONNREFUSED, but only a reset closes an
// established one.
const (
	WithICMP  = "reject"
	WithReset = "reject with tcp reset"
)

// AddFirewalls gives each node an empty firewall, which Heal empties again. It reports whether nftables is available.
func (l *Lab) AddFirewalls() bool {
	if !l.Isolated || l.firewalls {
		return l.firewalls
	}
	const probe = "add table ip probe; add chain ip probe c; add rule ip probe c numgen random mod 2 0 reject; delete table ip probe"
	if out, err := exec.Command("nft", probe).CombinedOutput(); err != nil {
		l.T.Logf("NOT RUN: firewalls and lossy links, which need nftables: %v %s", err, out)
		return false
	}
	for _, n := range l.Nodes {
		l.ExecAt(n, "echo 0 >/proc/sys/net/ipv4/icmp_ratelimit; "+
			"nft 'add table ip lab; add chain ip lab input { type filter hook input priority 0; }'")
	}
	l.firewalls = true
	return true
}

// Filter applies an nftables statement to the TCP packets that one node gets from another. Resets pass, as they may be the
// answer of the other's firewall.
func (l *Lab) Filter(from, to *brokertest.Node, statement string) {
	l.ExecAt(to, "nft 'add rule ip lab input ip saddr %s tcp flags & rst == 0 %s'", l.ip(from), statement)
}

// Reject is CutOff by firewalls that answer WithICMP or WithReset. It needs AddFirewalls.
func (l *Lab) Reject(n *brokertest.Node, answer string) {
	for _, other := range l.Others(n) {
		l.Filter(n, other, answer)
		l.Filter(other, n, answer)
	}
}
