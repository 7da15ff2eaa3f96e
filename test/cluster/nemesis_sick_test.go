package cluster

import (
	"context"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
)

// probation is how long a node that was slow does not count as a healthy alternative.
const probation = 10 * time.Second

// TestSickNemesis makes one node at a time sick for longer than pauseMax, and holds the real clients to that bound. Each node has
// its cluster state on ext4, and a second data directory on XFS.
func TestSickNemesis(t *testing.T) {
	limit := brokertest.TimeLimit(t)
	if limit < fullRunMin {
		t.Skip("`make torture-sick` runs it")
	}
	inLab(t, 3, func(l *lab) {
		m := newNemesis(l)
		m.postpone, m.slowdown = m.pauses.complain, 4
		m.allowShortSessions()
		m.allowShortLocks()
		first, second := m.addDisks(), map[*brokertest.Node]*labDisk{}
		m.need(first != nil && m.addFirewalls())
		for _, n := range m.Nodes {
			second[n] = m.newDiskOf(xfs)
			m.need(second[n] != nil)
			n.Settings["log.dirs"] += "," + second[n].dataDir
		}
		faults := slices.Concat(sickDiskFaults("disk", first), sickDiskFaults("second disk", second), m.sickHostFaults())
		if os.Getenv("MILLRACE_TEST_FAULTS") != "" { // It only measures the clients' own timeouts, which it has to outlast.
			faults = append(faults, nemesisFault{"silent host", keepsData, 90 * time.Second, m.silence})
		}
		m.choose(faults)
		m.start()
		m.clients = m.startRealClients(m.pauses)
		m.need(m.clients != nil)
		defer m.clients.close()
		defer m.summarize()
		for m.deadline = time.Now().Add(limit); time.Now().Before(m.deadline); m.rounds++ {
			m.spreadClients(first, second)
			m.sickRound()
		}
		m.retire(m.clients.workload)
	})
}

// spreadClients moves the real clients' partitions to each node's disks in turn. Placement would put all on the larger one.
func (m *nemesis) spreadClients(disks ...map[*brokertest.Node]*labDisk) {
	for _, n := range m.Nodes {
		for p := range m.clients.replicas {
			move := &kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{
				Dir:    disks[(p+m.rounds)%len(disks)][n].dataDir,
				Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: m.clients.topic.Name, Partitions: []int32{int32(p)}}},
			}}}
			m.check(kerr.ErrorForCode(n.Request(m.t, move, 2).(*kmsg.AlterReplicaLogDirsResponse).Topics[0].Partitions[0].ErrorCode))
		}
	}
}

func (m *nemesis) sickRound() {
	m.load = m.startWorkload()
	defer m.load.close()
	m.transactions = m.startTransactions()
	defer m.transactions.close()
	m.shares = m.startShares()
	defer m.shares.close()
	m.load.awaitProgress()
	for _, fault := range m.shuffled() {
		if time.Now().After(m.deadline) {
			break
		}
		m.awaitHealthy()
		m.t.Log("the controller is node", m.Controller(m.t, m.Nodes[0]).ID)
		n := m.Nodes[m.random.IntN(len(m.Nodes))]
		undo := m.inject(fault, n, fault.typical)
		time.Sleep(fault.typical)
		undo()
		m.judgePauses([]string{fault.name}, time.Now())
	}
	m.awaitHealthy()
	m.transactions.verify()
	m.shares.verify()
	m.retire(m.load)
	for _, w := range slices.Concat(m.transactions.workloads(), m.shares.workloads()) {
		m.discard(w)
	}
}

// awaitHealthy waits until the last fault has no effect on the next, and every node leads its share again.
func (m *nemesis) awaitHealthy() {
	time.Sleep(probation)
	m.load.failOnAnomaly()
	for _, w := range slices.Concat([]*workload{m.load, m.clients.workload}, m.transactions.workloads(), m.shares.workloads()) {
		w.awaitInSync()
	}
	m.electPreferred()
	m.load.awaitProgress()
	m.transactions.ledger.awaitCommits()
	m.shares.awaitRecovery()
}

func sickDiskFaults(what string, disks map[*brokertest.Node]*labDisk) []nemesisFault {
	return []nemesisFault{
		{"sick: hung " + what, keepsData, lastingFault, func(n *brokertest.Node) func() { return disks[n].hang() }},
		{"sick: stalling " + what, keepsData, lastingFault, func(n *brokertest.Node) func() {
			return intermittently(disks[n].hang, 2*time.Second, 50*time.Millisecond)
		}},
	}
}

func (m *nemesis) sickHostFaults() []nemesisFault {
	return []nemesisFault{
		{"sick: lost link", keepsData, lastingFault, m.cutOneLink},
		{"sick: slow links", keepsData, lastingFault, func(n *brokertest.Node) func() {
			m.runAt(n, "tc qdisc add dev eth0 root handle 1: htb default 1; tc class add dev eth0 parent 1: classid 1:1 htb rate 128kbit")
			m.runAt(n, "tc filter add dev eth0 parent 1: protocol ip u32 match ip dst %s flowid 1:0", labHost) // Clients bypass it.
			return func() { m.runAt(n, "tc qdisc del dev eth0 root") }
		}},
		{"sick: starved CPU", keepsData, lastingFault, m.starve},
	}
}

// silence drops all packets to and from a node, also those of clients.
func (m *nemesis) silence(n *brokertest.Node) (heal func()) {
	m.runAt(n, "nft add rule ip lab input drop; ip neigh replace %s dev eth0 lladdr 02:00:00:00:00:01 nud permanent", labHost)
	m.cutOff(n)
	return m.heal
}

// starve lets a node run for a twentieth of the time, as a CPU quota would.
func (l *lab) starve(n *brokertest.Node) (end func()) {
	return intermittently(func() func() {
		n.Pause(l.t)
		return func() { n.Resume(l.t) }
	}, 380*time.Millisecond, 20*time.Millisecond)
}

// intermittently holds a fault again and again, with rests between, until the returned function is called.
func intermittently(inject func() (undo func()), hold, rest time.Duration) (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	repeatUntilDone(ctx, &running, rest, func() {
		defer inject()()
		time.Sleep(hold)
	})
	return func() {
		cancel()
		running.Wait()
	}
}
