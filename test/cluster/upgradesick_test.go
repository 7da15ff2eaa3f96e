package cluster

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// mixedCluster is three nodes under load in the middle of an upgrade. No follower leaves an ISR for replica.lag.time.max.ms, so
// whatever moves is moved by the rules for sick nodes, and no check needs a clock.
type mixedCluster struct {
	*workload
	old, upgraded, other *bt.Node // Only old runs the last release.
	disks                map[*bt.Node]*labDisk
	epochs               map[int32]int32 // the leader epoch of each partition at the start
}

func inMixedCluster(t *testing.T, body func(*mixedCluster)) {
	released := os.Getenv("MILLRACE_TEST_RELEASED")
	if released == "" {
		t.Skip("MILLRACE_TEST_RELEASED does not name the last release: make test-upgrade")
	}
	inLab(t, 3, func(l *lab) {
		m := &mixedCluster{old: l.Nodes[0], upgraded: l.Nodes[1], other: l.Nodes[2], disks: map[*bt.Node]*labDisk{}}
		l.slowdown = 4
		l.set("replica.lag.time.max.ms", "600000")
		l.set("auto.leader.rebalance.enable", "false")
		l.set("group.initial.rebalance.delay.ms", "0")
		for _, n := range l.Nodes {
			m.disks[n] = l.newDisk()
			l.need(m.disks[n] != nil)
			n.Binary, n.Settings["log.dirs"] = released, n.DataDir+","+m.disks[n].dataDir
		}
		l.start()
		for _, n := range l.Others(m.old) {
			n.Stop(t)
			n.Binary = ""
			n.Restart(t)
		}
		m.workload = l.startWorkload()
		defer m.close()
		m.moveToDisks()
		m.awaitProgress()
		m.awaitInSync()
		m.epochs = map[int32]int32{}
		for _, p := range m.partitions() {
			m.epochs[p.Partition] = p.LeaderEpoch
		}
		body(m)
		m.verify()
	})
}

// moveToDisks puts the workload's replicas on the second disks, which can hang without getting their nodes fenced.
func (m *mixedCluster) moveToDisks() {
	all := []int32{0, 1, 2, 3, 4, 5}
	for _, n := range m.l.Nodes {
		move := &kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{
			Dir: m.disks[n].dataDir, Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: m.topic.Name, Partitions: all}},
		}}}
		for _, p := range n.Request(m.l.t, move, 2).(*kmsg.AlterReplicaLogDirsResponse).Topics[0].Partitions {
			m.l.check(kerr.ErrorForCode(p.ErrorCode))
		}
		m.await("the replicas are on the second disk", func() bool {
			dirs := n.Request(m.l.t, &kmsg.DescribeLogDirsRequest{}, 4).(*kmsg.DescribeLogDirsResponse).Dirs
			return !slices.ContainsFunc(dirs, func(d kmsg.DescribeLogDirsResponseDir) bool {
				return d.Dir != m.disks[n].dataDir && len(d.Topics) > 0
			})
		})
	}
}

func (m *mixedCluster) partitions() []kmsg.MetadataResponseTopicPartition {
	return m.other.Metadata(m.l.t, m.topic.Name).Topics[0].Partitions
}

// awaitProgressWithout waits until the partitions of some leaders have a node out of their ISRs, and take records.
func (m *mixedCluster) awaitProgressWithout(sick *bt.Node, leaders ...*bt.Node) {
	for p, replicas := range m.replicas {
		if slices.Contains(leaders, m.l.Node(replicas[0])) {
			m.other.AwaitPartition(m.l.t, m.topic, int32(p), func(state bt.Partition) bool {
				return state.Leader >= 0 && len(state.ISR) == 2 && !slices.Contains(state.ISR, sick.ID)
			})
			end := m.mark().ends[int32(p)]
			m.await(fmt.Sprintf("partition %d takes records", p), func() bool { return m.mark().ends[int32(p)] > end })
		}
	}
}

// shrinks returns how often each node has taken a follower out of an ISR.
func (m *mixedCluster) shrinks() (counts []string) {
	for _, n := range m.l.Nodes {
		_, metrics := n.AskAdmin(m.l.t, "GET", "/metrics", "Authorization", "Bearer "+n.Settings["millrace.admin.token"])
		_, rest, _ := strings.Cut(metrics, "\nmillrace_replication_isr_shrinks_total ")
		count, _, _ := strings.Cut(rest, "\n")
		counts = append(counts, count)
	}
	return counts
}

// wantElections checks how often the leader has changed in the partitions that each node led at first.
func (m *mixedCluster) wantElections(want string) {
	m.l.t.Helper()
	counts := make([]int32, len(m.l.Nodes))
	for _, p := range m.partitions() {
		counts[p.Replicas[0]-1] += p.LeaderEpoch - m.epochs[p.Partition]
	}
	sees(m.l.t, "new leader epochs by first leader", want, counts)
}

func (m *mixedCluster) awaitFinding(n *bt.Node, text string) {
	m.await(fmt.Sprintf("node %d logs %q", n.ID, text), func() bool { return strings.Contains(n.Log(), text) })
}

func (m *mixedCluster) awaitRecovery() {
	m.awaitInSync()
	m.awaitProgress()
}

func TestN98MixedVersionsWithAHungDiskOnAnUpgradedNode(t *testing.T) {
	inMixedCluster(t, func(m *mixedCluster) {
		func() {
			defer m.disks[m.upgraded].hang()()
			m.awaitFinding(m.upgraded, "nothing moves unless two other nodes report healthy disks")
			m.awaitProgressWithout(m.upgraded, m.other)
		}()
		m.awaitRecovery()
		m.wantElections("[0 0 0]")
		sees(m.l.t, "ISR shrinks by node", "[0 0 2]", m.shrinks())
		sees(m.l.t, "the directory was evacuated", "false", strings.Contains(m.upgraded.Log(), "its replicas hand over"))
	})
}

func TestN98MixedVersionsWithAHungDiskOnTheOldNode(t *testing.T) {
	inMixedCluster(t, func(m *mixedCluster) {
		func() {
			defer m.disks[m.old].hang()()
			m.awaitProgressWithout(m.old, m.upgraded, m.other)
			m.awaitFinding(m.upgraded, fmt.Sprintf("follower %d had stalled", m.old.ID))
		}()
		m.awaitRecovery()
		m.wantElections("[0 0 0]")
		sees(m.l.t, "ISR shrinks by node", "[0 2 2]", m.shrinks())
	})
}

func TestN98MixedVersionsWithTheOldNodeCutOff(t *testing.T) {
	inMixedCluster(t, func(m *mixedCluster) {
		m.l.cutOff(m.old)
		m.awaitProgressWithout(m.old, m.l.Nodes...)
		m.l.heal()
		m.awaitRecovery()
		m.wantElections("[2 0 0]")
	})
}
