package cluster

import (
	"fmt"
	"os/exec"

	"millrace/test/brokertest"
	"millrace/test/lab"
)

func (m *nemesis) anotherThan(n *brokertest.Node) *brokertest.Node {
	return m.Others(n)[m.random.IntN(len(m.Nodes)-1)]
}

func (m *nemesis) networkFaults() []nemesisFault {
	if !m.Isolated {
		return nil
	}
	return []nemesisFault{
		{"cut off", keepsData, lab.BeyondSession, func(n *brokertest.Node) func() {
			m.CutOff(n)
			return m.Heal
		}},
		{"cut one way", keepsData, lab.BeyondSession, func(n *brokertest.Node) func() {
			outbound := m.random.IntN(2) == 0
			for _, other := range m.Others(n) {
				if outbound {
					m.Drop(n, other)
				} else {
					m.Drop(other, n)
				}
			}
			return m.Heal
		}},
		{"cut one link", keepsData, lab.BeyondSession, m.cutOneLink},
	}
}

func (m *nemesis) cutOneLink(n *brokertest.Node) (heal func()) {
	other := m.anotherThan(n)
	m.Drop(n, other)
	m.Drop(other, n)
	return m.Heal
}

func (m *nemesis) firewallFaults() []nemesisFault {
	if !m.AddFirewalls() {
		return nil
	}
	answer := func() string {
		chosen := []string{lab.WithICMP, lab.WithReset}[m.random.IntN(2)]
		m.T.Log("  " + chosen)
		return chosen
	}
	return []nemesisFault{
		{"reject", keepsData, lab.BeyondSession, func(n *brokertest.Node) func() {
			m.Reject(n, answer())
			return m.Heal
		}},
		{"reject one link", keepsData, lab.BeyondSession, func(n *brokertest.Node) func() {
			m.Unaware.Store(n, true)
			m.Filter(m.anotherThan(n), n, answer())
			return m.Heal
		}},
		{"lossy link", keepsData, 2 * lab.BeyondSession, func(n *brokertest.Node) func() {
			percent := 5 + m.random.IntN(35)
			m.T.Logf("  %d%% are lost", percent)
			lose := fmt.Sprintf("numgen random mod 100 < %d drop", percent)
			for _, other := range m.Others(n) {
				m.Filter(n, other, lose)
				m.Filter(other, n, lose)
			}
			return m.Heal
		}},
	}
}

// slowLinkFaults limit the bandwidth of all of a node's traffic, including client traffic. The resulting queue also adds delay.
func (m *nemesis) slowLinkFaults() []nemesisFault {
	if !m.Isolated {
		return nil
	}
	const limit, lift = "tc qdisc add dev %s root tbf rate %dkbit burst 8k latency 500ms", "tc qdisc del dev %s root"
	if out, err := exec.Command("sh", "-ec", fmt.Sprintf(limit+";"+lift, "br0", 1000, "br0")).CombinedOutput(); err != nil {
		m.T.Logf("NOT RUN: slow links, which need tc and its tbf: %v %s", err, out)
		return nil
	}
	return []nemesisFault{{"slow link", keepsData, 2 * lab.BeyondSession, func(n *brokertest.Node) func() {
		port, rate := fmt.Sprint("node", n.ID), 128<<m.random.IntN(5)
		m.T.Logf("  %d kbit/s", rate)
		m.ExecAt(n, limit, "eth0", rate)
		m.Exec("sh", "-ec", fmt.Sprintf(limit, port, rate))
		return func() {
			m.ExecAt(n, lift, "eth0")
			m.Exec("sh", "-ec", fmt.Sprintf(lift, port))
		}
	}}}
}

// nameFaults restart the node whose name resolves wrongly, since only a new connection looks the name up.
func (m *nemesis) nameFaults() []nemesisFault {
	if !m.Isolated {
		return nil
	}
	names := m.AddNames()
	restartAs := func(n *brokertest.Node, answer any) (undo func()) {
		defer m.kill(n)()
		return names.Misresolve(n, answer)
	}
	return []nemesisFault{
		{"late name", keepsData, lab.BeyondSession, func(n *brokertest.Node) func() {
			return restartAs(n, []lab.LookupFailure{lab.NoSuchName, lab.NoAnswer}[m.random.IntN(2)])
		}},
		{"wrong name", keepsData, lab.BeyondSession, func(n *brokertest.Node) func() { return restartAs(n, m.anotherThan(n)) }},
		{"new addresses", wholeCluster, 2 * lab.BeyondSession, func(*brokertest.Node) func() {
			defer m.kill(m.Nodes...)()
			return names.Renumber()
		}},
		{"new addresses while running", wholeCluster, 2 * lab.BeyondSession, func(*brokertest.Node) func() { return names.Renumber() }},
	}
}
