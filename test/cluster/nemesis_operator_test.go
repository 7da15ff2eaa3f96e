package cluster

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

// operatorFaults are operator actions, both careful and careless.
func (m *nemesis) operatorFaults() []nemesisFault {
	return []nemesisFault{
		{"hasty rolling restart", wholeCluster, 0, func(*brokertest.Node) func() {
			for _, i := range m.random.Perm(len(m.Nodes)) {
				m.Nodes[i].Stop(m.T)
				m.Nodes[i].Spawn(m.T)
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
	ctx, cancel := context.WithTimeout(m.T.Context(), 2*lab.BeyondSession)
	defer cancel()
	resp, err := checker.Reassignment(m.workloads(), target).RequestWith(ctx, m.load.Direct(asked))
	return err == nil && lab.Reassigned(resp)
}

// restoreAssignments also overrides a reassignment that is unfinished or in doubt.
func (m *nemesis) restoreAssignments() {
	m.Await("the replicas are assigned as before", func() bool { return m.reassign(m.Nodes[0], slices.Clone) })
}

// evacuate takes a node's replicas away. They go to other nodes where there are more than three.
func (m *nemesis) evacuate(n *brokertest.Node) (undo func()) {
	agreed := m.reassign(n, func([]int32) []int32 { return lab.SomeOf(m.random.Perm, m.Others(n)) })
	m.T.Log("  agreed:", agreed)
	return func() { m.repairs = append(m.repairs, m.restoreAssignments) }
}

// remove takes a node out of the cluster, and adds an empty one under its id.
func (m *nemesis) remove(n *brokertest.Node) (undo func()) {
	n.Stop(m.T)
	binary, err := brokertest.Binary()
	m.Check(err)
	millrace := func(args ...string) {
		m.Exec("timeout", slices.Concat([]string{fmt.Sprint(brokertest.Patience.Seconds()), binary}, args,
			[]string{"--timeout=60s", "--broker", strings.Join(m.Addrs(), ",")})...)
	}
	millrace("cluster", "remove", fmt.Sprint(n.ID), "--lower-replication-factor")
	return func() {
		n.Wipe(m.T)
		n.Restart(m.T)
		m.restoreAssignments()
		millrace("topic", "alter", checker.ShareStateTopic, "--replication-factor=3")
	}
}

func dataDirOf(n *brokertest.Node) string { return cmp.Or(n.Settings["log.dirs"], n.DataDir) }

// cloneFaults start a second process on a copy of a running node's directory, with the same settings, on the test's own
// host. They need nameFaults, under which these settings name no address.
func (m *nemesis) cloneFaults() []nemesisFault {
	if !m.Isolated {
		return nil
	}
	return []nemesisFault{{"clone", losesData, time.Second, func(n *brokertest.Node) func() {
		clone := *n
		clone.Broker = &brokertest.Broker{Addr: n.Addr, AdminAddr: n.AdminAddr, DataDir: n.DataDir + "-clone"}
		clone.Wrapper, clone.Settings = nil, maps.Clone(n.Settings)
		delete(clone.Settings, "log.dirs")
		copyRunning(m.Lab, n, clone.DataDir)
		clone.Spawn(m.T)
		m.T.Cleanup(clone.End)
		return func() {
			m.repairs = append(m.repairs, func() {
				m.Await("the clone ends", func() bool { return !clone.Alive() })
				clone.CheckLog(m.T)
				if !strings.Contains(clone.Log(), "is a copy") {
					m.T.Fatalf("the clone ended with:\n%s", clone.LogTail(4000))
				}
				m.Check(cmp.Or(os.RemoveAll(clone.DataDir), os.Remove(clone.DataDir+".log")))
			})
		}
	}}}
}

// restoreSnapshot takes a snapshot of a running node's disk, and later restarts the node on it or on an earlier one.
func (m *nemesis) restoreSnapshot(n *brokertest.Node, disk *lab.Disk) (undo func()) {
	if disk.SnapshotTime.IsZero() || m.random.IntN(2) == 0 {
		disk.TakeSnapshot()
	}
	return func() {
		m.T.Logf("  the snapshot is %v old", time.Since(disk.SnapshotTime).Round(time.Millisecond))
		n.Kill(m.T)
		disk.RestoreSnapshot()
		n.Spawn(m.T)
		m.repairs = slices.Insert(m.repairs, 0, func() {
			m.Await("the restored node is ready or refuses", func() bool { return n.Ready() || !n.Alive() })
			if refusal := n.LogTail(2000); !n.Alive() && lab.AdviceToRejoin.MatchString(refusal) {
				m.T.Log("  refused:", refusal[strings.LastIndexByte(refusal, '\n')+1:])
				m.Check(os.RemoveAll(filepath.Join(disk.DataDir, "meta")))
				n.Spawn(m.T)
			}
		})
	}
}
