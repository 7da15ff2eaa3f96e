package cluster

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

// TestSickNemesis makes one node at a time sick for longer than PauseMax, and holds the real clients to that bound. Each node has
// its cluster state on ext4, and a second data directory on XFS.
func TestSickNemesis(t *testing.T) {
	limit := brokertest.TimeLimit(t)
	if limit < fullRunMin {
		t.Skip("`make torture-sick` runs it")
	}
	lab.Run(t, 3, func(l *lab.Lab) {
		m := newNemesis(l)
		m.Postpone, m.Slowdown = m.pauses.complain, 4
		checker.AllowShortSessions(m.Lab)
		checker.AllowShortLocks(m.Lab)
		first, second := m.addDisks(), map[*brokertest.Node]*lab.Disk{}
		m.Need(first != nil && m.AddFirewalls())
		for _, n := range m.Nodes {
			second[n] = m.NewDiskOnDevice(lab.Xfs)
			m.Need(second[n] != nil)
			n.Settings["log.dirs"] += "," + second[n].DataDir
		}
		faults := slices.Concat(sickDiskFaults("disk", first), sickDiskFaults("second disk", second), m.sickHostFaults())
		if os.Getenv("MILLRACE_TEST_FAULTS") != "" { // It only measures the clients' own timeouts, which it has to outlast.
			faults = append(faults, nemesisFault{"silent host", keepsData, 90 * time.Second, m.silence})
		}
		m.choose(faults)
		m.StartAll()
		m.clients = startRealClients(m.Lab, m.pauses)
		m.Need(m.clients != nil)
		defer m.clients.Close()
		defer m.summarize()
		for m.deadline = time.Now().Add(limit); time.Now().Before(m.deadline); m.rounds++ {
			m.spreadClients(first, second)
			m.sickRound()
		}
		m.retire(m.clients.Workload)
	})
}

// spreadClients moves the real clients' partitions to each node's disks in turn. Placement would put all on the larger one.
func (m *nemesis) spreadClients(disks ...map[*brokertest.Node]*lab.Disk) {
	for _, n := range m.Nodes {
		for p := range m.clients.Replicas {
			move := &kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{
				Dir:    disks[(p+m.rounds)%len(disks)][n].DataDir,
				Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: m.clients.Topic.Name, Partitions: []int32{int32(p)}}},
			}}}
			m.Check(kerr.ErrorForCode(n.Request(m.T, move, 2).(*kmsg.AlterReplicaLogDirsResponse).Topics[0].Partitions[0].ErrorCode))
		}
	}
}

func (m *nemesis) sickRound() {
	m.load = checker.StartLog(m.Lab)
	defer m.load.Close()
	m.transactions = checker.StartTransactions(m.Lab)
	defer m.transactions.Close()
	m.shares = checker.StartShares(m.Lab)
	defer m.shares.Close()
	m.load.AwaitProgress()
	for _, fault := range m.shuffled() {
		if time.Now().After(m.deadline) {
			break
		}
		m.awaitHealthy()
		m.T.Log("the controller is node", m.Controller(m.T, m.Nodes[0]).ID)
		n := m.Nodes[m.random.IntN(len(m.Nodes))]
		undo := m.inject(fault, n, fault.typical)
		time.Sleep(fault.typical)
		undo()
		m.judgePauses([]string{fault.name}, time.Now())
	}
	m.awaitHealthy()
	m.transactions.Verify()
	m.shares.Verify()
	m.retire(m.load)
	for _, w := range slices.Concat(m.transactions.Workloads(), m.shares.Workloads()) {
		m.discard(w)
	}
}

// awaitHealthy waits until the last fault has no effect on the next, and every node leads its share again.
func (m *nemesis) awaitHealthy() {
	time.Sleep(lab.Probation)
	m.load.FailOnAnomaly()
	for _, w := range slices.Concat([]*checker.Workload{m.load, m.clients.Workload}, m.transactions.Workloads(), m.shares.Workloads()) {
		w.AwaitInSync()
	}
	m.electPreferred()
	m.load.AwaitProgress()
	m.transactions.Ledger.AwaitCommits()
	m.shares.AwaitRecovery()
}

func sickDiskFaults(what string, disks map[*brokertest.Node]*lab.Disk) []nemesisFault {
	return []nemesisFault{
		{"sick: hung " + what, keepsData, lastingFault, func(n *brokertest.Node) func() { return disks[n].Hang() }},
		{"sick: stalling " + what, keepsData, lastingFault, func(n *brokertest.Node) func() {
			return lab.Intermittently(disks[n].Hang, 2*time.Second, 50*time.Millisecond)
		}},
	}
}

func (m *nemesis) sickHostFaults() []nemesisFault {
	return []nemesisFault{
		{"sick: lost link", keepsData, lastingFault, m.cutOneLink},
		{"sick: slow links", keepsData, lastingFault, func(n *brokertest.Node) func() {
			m.ExecAt(n, "tc qdisc add dev eth0 root handle 1: htb default 1; tc class add dev eth0 parent 1: classid 1:1 htb rate 128kbit")
			m.ExecAt(n, "tc filter add dev eth0 parent 1: protocol ip u32 match ip dst %s flowid 1:0", lab.Host) // Clients bypass it.
			return func() { m.ExecAt(n, "tc qdisc del dev eth0 root") }
		}},
		{"sick: starved CPU", keepsData, lastingFault, m.Starve},
	}
}

// silence drops all packets to and from a node, also those of clients.
func (m *nemesis) silence(n *brokertest.Node) (heal func()) {
	m.ExecAt(n, "nft add rule ip lab input drop; ip neigh replace %s dev eth0 lladdr 02:00:00:00:00:01 nud permanent", lab.Host)
	m.CutOff(n)
	return m.Heal
}
