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
	"millrace/test/checker"
	"millrace/test/lab"
)

// mixedCluster is three nodes under load in the middle of an upgrade. No follower leaves an ISR for replica.lag.time.max.ms, so
// whatever moves is moved by the rules for sick nodes, and no check needs a clock.
type mixedCluster struct {
	*checker.Workload
	old, upgraded, other *bt.Node // Only old runs 0.3.0.
	disks                map[*bt.Node]*lab.Disk
	epochs               map[int32]int32 // the leader epoch of each partition at the start
}

func inMixedCluster(t *testing.T, body func(*mixedCluster)) {
	released := os.Getenv("MILLRACE_TEST_RELEASED")
	if released == "" {
		t.Skip("MILLRACE_TEST_RELEASED does not name release 0.3.0: make test-upgrade-older")
	}
	lab.Run(t, 3, func(l *lab.Lab) {
		m := &mixedCluster{old: l.Nodes[0], upgraded: l.Nodes[1], other: l.Nodes[2], disks: map[*bt.Node]*lab.Disk{}}
		l.Slowdown = 4
		l.Set("replica.lag.time.max.ms", "600000")
		l.Set("auto.leader.rebalance.enable", "false")
		l.Set("group.initial.rebalance.delay.ms", "0")
		for _, n := range l.Nodes {
			m.disks[n] = l.NewDiskOnDevice(lab.JournaledExt4)
			l.Need(m.disks[n] != nil)
			n.Binary, n.Settings["log.dirs"] = released, n.DataDir+","+m.disks[n].DataDir
		}
		l.StartAll()
		for _, n := range l.Others(m.old) {
			n.Stop(t)
			n.Binary = ""
			n.Restart(t)
		}
		m.Workload = checker.StartLog(l)
		defer m.Close()
		m.moveToDisks()
		m.AwaitProgress()
		m.AwaitInSync()
		m.epochs = map[int32]int32{}
		for _, p := range m.partitions() {
			m.epochs[p.Partition] = p.LeaderEpoch
		}
		body(m)
		m.Verify()
	})
}

// moveToDisks puts the workload's replicas on the second disks, which can hang without getting their nodes fenced.
func (m *mixedCluster) moveToDisks() {
	all := []int32{0, 1, 2, 3, 4, 5}
	for _, n := range m.Lab.Nodes {
		move := &kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{
			Dir: m.disks[n].DataDir, Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: m.Topic.Name, Partitions: all}},
		}}}
		for _, p := range n.Request(m.Lab.T, move, 2).(*kmsg.AlterReplicaLogDirsResponse).Topics[0].Partitions {
			m.Lab.Check(kerr.ErrorForCode(p.ErrorCode))
		}
		m.Await("the replicas are on the second disk", func() bool {
			dirs := n.Request(m.Lab.T, &kmsg.DescribeLogDirsRequest{}, 4).(*kmsg.DescribeLogDirsResponse).Dirs
			return !slices.ContainsFunc(dirs, func(d kmsg.DescribeLogDirsResponseDir) bool {
				return d.Dir != m.disks[n].DataDir && len(d.Topics) > 0
			})
		})
	}
}

func (m *mixedCluster) partitions() []kmsg.MetadataResponseTopicPartition {
	return m.other.Metadata(m.Lab.T, m.Topic.Name).Topics[0].Partitions
}

// awaitProgressWithout waits until the partitions of some leaders have a node out of their ISRs, and take records.
func (m *mixedCluster) awaitProgressWithout(sick *bt.Node, leaders ...*bt.Node) {
	for p, replicas := range m.Replicas {
		if slices.Contains(leaders, m.Lab.Node(replicas[0])) {
			m.other.AwaitPartition(m.Lab.T, m.Topic, int32(p), func(state bt.Partition) bool {
				return state.Leader >= 0 && len(state.ISR) == 2 && !slices.Contains(state.ISR, sick.ID)
			})
			end := m.Mark().Ends[int32(p)]
			m.Await(fmt.Sprintf("partition %d takes records", p), func() bool { return m.Mark().Ends[int32(p)] > end })
		}
	}
}

// shrinks returns how often each node has taken a follower out of an ISR.
func (m *mixedCluster) shrinks() (counts []string) {
	for _, n := range m.Lab.Nodes {
		_, metrics := n.AskAdmin(m.Lab.T, "GET", "/metrics", "Authorization", "Bearer "+n.Settings["millrace.admin.token"])
		_, rest, _ := strings.Cut(metrics, "\nmillrace_replication_isr_shrinks_total ")
		count, _, _ := strings.Cut(rest, "\n")
		counts = append(counts, count)
	}
	return counts
}

// wantElections checks how often the leader has changed in the partitions that each node led at first.
func (m *mixedCluster) wantElections(want []int32) {
	m.Lab.T.Helper()
	counts := make([]int32, len(m.Lab.Nodes))
	for _, p := range m.partitions() {
		counts[p.Replicas[0]-1] += p.LeaderEpoch - m.epochs[p.Partition]
	}
	bt.RequireSlice(m.Lab.T, "new leader epochs by first leader", counts, want)
}

func (m *mixedCluster) awaitFinding(n *bt.Node, text string) {
	m.Await(fmt.Sprintf("node %d logs %q", n.ID, text), func() bool { return strings.Contains(n.Log(), text) })
}

func (m *mixedCluster) awaitRecovery() {
	m.AwaitInSync()
	m.AwaitProgress()
}

func TestN98MixedVersionsWithAHungDiskOnAnUpgradedNode(t *testing.T) {
	inMixedCluster(t, func(m *mixedCluster) {
		func() {
			defer m.disks[m.upgraded].Hang()()
			m.awaitFinding(m.upgraded, "nothing moves unless two other nodes report healthy disks")
			m.awaitProgressWithout(m.upgraded, m.other)
		}()
		m.awaitRecovery()
		m.wantElections([]int32{0, 0, 0})
		bt.RequireSlice(m.Lab.T, "ISR shrinks by node", m.shrinks(), []string{"0", "0", "2"})
		bt.Require(m.Lab.T, "whether the directory was evacuated", strings.Contains(m.upgraded.Log(), "its replicas hand over"), false)
	})
}

func TestN98MixedVersionsWithAHungDiskOnTheOldNode(t *testing.T) {
	inMixedCluster(t, func(m *mixedCluster) {
		func() {
			defer m.disks[m.old].Freeze()() // A hung device could stop the whole process of that release.
			m.awaitProgressWithout(m.old, m.upgraded, m.other)
			m.awaitFinding(m.upgraded, fmt.Sprintf("follower %d had stalled", m.old.ID))
		}()
		m.awaitRecovery()
		m.wantElections([]int32{0, 0, 0})
		bt.RequireSlice(m.Lab.T, "ISR shrinks by node", m.shrinks(), []string{"0", "2", "2"})
	})
}

func TestN98MixedVersionsWithTheOldNodeCutOff(t *testing.T) {
	inMixedCluster(t, func(m *mixedCluster) {
		m.Lab.CutOff(m.old)
		m.awaitProgressWithout(m.old, m.Lab.Nodes...)
		m.Lab.Heal()
		m.awaitRecovery()
		m.wantElections([]int32{2, 0, 0})
	})
}
