package cluster

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
)

// operatorFaults are operator actions, both careful and careless.
func (m *nemesis) operatorFaults() []nemesisFault {
	return []nemesisFault{
		{"hasty rolling restart", wholeCluster, 0, func(*brokertest.Node) func() {
			for _, i := range m.random.Perm(len(m.Nodes)) {
				m.Nodes[i].Stop(m.t)
				m.Nodes[i].Spawn(m.t)
				time.Sleep(time.Duration(m.random.IntN(300)) * time.Millisecond)
			}
			return func() {}
		}},
		{"reassignment", losesData, 2 * time.Second, m.evacuate},
		{"removal", wholeCluster, 2 * time.Second, m.remove},
	}
}

// reassign asks a node to reassign the replicas of every partition, and reports whether it accepted.
func (m *nemesis) reassign(asked *brokertest.Node, target func(original []int32) []int32) bool {
	ctx, cancel := context.WithTimeout(m.t.Context(), 2*beyondSession)
	defer cancel()
	resp, err := reassignment(m.workloads(), target).RequestWith(ctx, m.load.direct(asked))
	return err == nil && reassigned(resp)
}

func reassignment(workloads []*workload, target func(original []int32) []int32) *kmsg.AlterPartitionAssignmentsRequest {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = 3000
	for _, w := range workloads {
		topic := kmsg.AlterPartitionAssignmentsRequestTopic{Topic: w.topic.Name}
		for p, replicas := range w.replicas {
			topic.Partitions = append(topic.Partitions,
				kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: int32(p), Replicas: target(replicas)})
		}
		req.Topics = append(req.Topics, topic)
	}
	return req
}

func reassigned(resp *kmsg.AlterPartitionAssignmentsResponse) bool {
	return resp.ErrorCode == 0 && !slices.ContainsFunc(resp.Topics, func(t kmsg.AlterPartitionAssignmentsResponseTopic) bool {
		return slices.ContainsFunc(t.Partitions,
			func(p kmsg.AlterPartitionAssignmentsResponseTopicPartition) bool { return p.ErrorCode != 0 })
	})
}

// restoreAssignments also overrides a reassignment that is unfinished or in doubt.
func (m *nemesis) restoreAssignments() {
	m.await("the replicas are assigned as before", func() bool { return m.reassign(m.Nodes[0], slices.Clone) })
}

// someOf returns the ids of up to three of the nodes, in random order.
func someOf(perm func(int) []int, nodes []*brokertest.Node) (ids []int32) {
	for _, i := range perm(len(nodes))[:min(3, len(nodes))] {
		ids = append(ids, nodes[i].ID)
	}
	return ids
}

// evacuate takes a node's replicas away. They go to other nodes where there are more than three.
func (m *nemesis) evacuate(n *brokertest.Node) (undo func()) {
	agreed := m.reassign(n, func([]int32) []int32 { return someOf(m.random.Perm, m.Others(n)) })
	m.t.Log("  agreed:", agreed)
	return func() { m.repairs = append(m.repairs, m.restoreAssignments) }
}

// remove takes a node out of the cluster, and adds an empty one under its id.
func (m *nemesis) remove(n *brokertest.Node) (undo func()) {
	n.Stop(m.t)
	binary, err := brokertest.Binary()
	m.check(err)
	millrace := func(args ...string) {
		m.run("timeout", slices.Concat([]string{fmt.Sprint(brokertest.Patience.Seconds()), binary}, args,
			[]string{"--timeout=60s", "--broker", strings.Join(m.Addrs(), ",")})...)
	}
	millrace("cluster", "remove", fmt.Sprint(n.ID), "--lower-replication-factor")
	return func() {
		n.Wipe(m.t)
		n.Restart(m.t)
		m.restoreAssignments()
		millrace("topic", "alter", shareStateTopic, "--replication-factor=3")
	}
}

func dataDirOf(n *brokertest.Node) string { return cmp.Or(n.Settings["log.dirs"], n.DataDir) }

// cloneFaults start a second process on a copy of a running node's directory, with the same settings, on the test's own
// host. They need nameFaults, under which these settings name no address.
func (m *nemesis) cloneFaults() []nemesisFault {
	if !m.isolated {
		return nil
	}
	return []nemesisFault{{"clone", losesData, time.Second, func(n *brokertest.Node) func() {
		clone := *n
		clone.Broker = &brokertest.Broker{Addr: n.Addr, AdminAddr: n.AdminAddr, DataDir: n.DataDir + "-clone"}
		clone.Wrapper, clone.Settings = nil, maps.Clone(n.Settings)
		delete(clone.Settings, "log.dirs")
		m.copyRunning(n, clone.DataDir)
		clone.Spawn(m.t)
		m.t.Cleanup(clone.End)
		return func() {
			m.repairs = append(m.repairs, func() {
				m.await("the clone ends", func() bool { return !clone.Alive() })
				clone.CheckLog(m.t)
				if !strings.Contains(clone.Log(), "is a copy") {
					m.t.Fatalf("the clone ended with:\n%s", clone.LogTail(4000))
				}
				m.check(cmp.Or(os.RemoveAll(clone.DataDir), os.Remove(clone.DataDir+".log")))
			})
		}
	}}}
}

// adviceToRejoin matches the exit message that tells the operator to move a node's cluster state away.
var adviceToRejoin = regexp.MustCompile(`move \S+/meta (away|out of).*$`)

// restoreSnapshot takes a snapshot of a running node's disk, and later restarts the node on it or on an earlier one.
func (m *nemesis) restoreSnapshot(n *brokertest.Node, disk *labDisk) (undo func()) {
	if disk.snapshotTime.IsZero() || m.random.IntN(2) == 0 {
		disk.takeSnapshot()
	}
	return func() {
		m.t.Logf("  the snapshot is %v old", time.Since(disk.snapshotTime).Round(time.Millisecond))
		n.Kill(m.t)
		disk.restoreSnapshot()
		n.Spawn(m.t)
		m.repairs = slices.Insert(m.repairs, 0, func() {
			m.await("the restored node is ready or refuses", func() bool { return n.Ready() || !n.Alive() })
			if refusal := n.LogTail(2000); !n.Alive() && adviceToRejoin.MatchString(refusal) {
				m.t.Log("  refused:", refusal[strings.LastIndexByte(refusal, '\n')+1:])
				m.check(os.RemoveAll(filepath.Join(disk.dataDir, "meta")))
				n.Spawn(m.t)
			}
		})
	}
}
