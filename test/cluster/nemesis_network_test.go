package cluster

import (
	"fmt"
	"os/exec"

	"millrace/test/brokertest"
)

func (m *nemesis) anotherThan(n *brokertest.Node) *brokertest.Node {
	return m.Others(n)[m.random.IntN(len(m.Nodes)-1)]
}

func (m *nemesis) networkFaults() []nemesisFault {
	if !m.isolated {
		return nil
	}
	return []nemesisFault{
		{"cut off", keepsData, beyondSession, func(n *brokertest.Node) func() {
			m.cutOff(n)
			return m.heal
		}},
		{"cut one way", keepsData, beyondSession, func(n *brokertest.Node) func() {
			outbound := m.random.IntN(2) == 0
			for _, other := range m.Others(n) {
				if outbound {
					m.drop(n, other)
				} else {
					m.drop(other, n)
				}
			}
			return m.heal
		}},
		{"cut one link", keepsData, beyondSession, m.cutOneLink},
	}
}

func (m *nemesis) cutOneLink(n *brokertest.Node) (heal func()) {
	other := m.anotherThan(n)
	m.drop(n, other)
	m.drop(other, n)
	return m.heal
}

func (m *nemesis) firewallFaults() []nemesisFault {
	if !m.addFirewalls() {
		return nil
	}
	answer := func() string {
		chosen := []string{withICMP, withReset}[m.random.IntN(2)]
		m.t.Log("  " + chosen)
		return chosen
	}
	return []nemesisFault{
		{"reject", keepsData, beyondSession, func(n *brokertest.Node) func() {
			m.reject(n, answer())
			return m.heal
		}},
		{"reject one link", keepsData, beyondSession, func(n *brokertest.Node) func() {
			m.unaware.Store(n, true)
			m.filter(m.anotherThan(n), n, answer())
			return m.heal
		}},
		{"lossy link", keepsData, 2 * beyondSession, func(n *brokertest.Node) func() {
			percent := 5 + m.random.IntN(35)
			m.t.Logf("  %d%% are lost", percent)
			lose := fmt.Sprintf("numgen random mod 100 < %d drop", percent)
			for _, other := range m.Others(n) {
				m.filter(n, other, lose)
				m.filter(other, n, lose)
			}
			return m.heal
		}},
	}
}

// slowLinkFaults limit the bandwidth of all of a node's traffic, including client traffic. The resulting queue also adds delay.
func (m *nemesis) slowLinkFaults() []nemesisFault {
	if !m.isolated {
		return nil
	}
	const limit, lift = "tc qdisc add dev %s root tbf rate %dkbit burst 8k latency 500ms", "tc qdisc del dev %s root"
	if out, err := exec.Command("sh", "-ec", fmt.Sprintf(limit+";"+lift, "br0", 1000, "br0")).CombinedOutput(); err != nil {
		m.t.Logf("NOT RUN: slow links, which need tc and its tbf: %v %s", err, out)
		return nil
	}
	return []nemesisFault{{"slow link", keepsData, 2 * beyondSession, func(n *brokertest.Node) func() {
		port, rate := fmt.Sprint("node", n.ID), 128<<m.random.IntN(5)
		m.t.Logf("  %d kbit/s", rate)
		m.runAt(n, limit, "eth0", rate)
		m.run("sh", "-ec", fmt.Sprintf(limit, port, rate))
		return func() {
			m.runAt(n, lift, "eth0")
			m.run("sh", "-ec", fmt.Sprintf(lift, port))
		}
	}}}
}

// nameFaults restart the node whose name resolves wrongly, since only a new connection looks the name up.
func (m *nemesis) nameFaults() []nemesisFault {
	if !m.isolated {
		return nil
	}
	names := m.addNames()
	restartAs := func(n *brokertest.Node, answer any) (undo func()) {
		defer m.kill(n)()
		return names.misresolve(n, answer)
	}
	return []nemesisFault{
		{"late name", keepsData, beyondSession, func(n *brokertest.Node) func() {
			return restartAs(n, []lookupFailure{noSuchName, noAnswer}[m.random.IntN(2)])
		}},
		{"wrong name", keepsData, beyondSession, func(n *brokertest.Node) func() { return restartAs(n, m.anotherThan(n)) }},
		{"new addresses", wholeCluster, 2 * beyondSession, func(*brokertest.Node) func() {
			defer m.kill(m.Nodes...)()
			return names.renumber()
		}},
		{"new addresses while running", wholeCluster, 2 * beyondSession, func(*brokertest.Node) func() { return names.renumber() }},
	}
}
