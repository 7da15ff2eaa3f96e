//go:build sim

package scenario

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// needsReplication lists the workloads that lose or copy a whole cluster.
var needsReplication = []string{"disaster", "mirror"}

func drawSize(workload string) int {
	if slices.Contains(needsReplication, workload) {
		return bt.Pick(3, 3, 3, 3, 3, 3, 4, 5)
	}
	return bt.Pick(1, 3, 3, 3, 3, 3, 3, 4, 5)
}

// drawShape decides whether topics have replicas, how many data directories each node has, and where its state is.
func (s *simulation) drawShape() {
	if rand.IntN(3) == 0 {
		s.run.Counts["seeds with metadata.log.dir"]++
		s.setStatesApart()
	}
	if slices.Contains(needsReplication, s.run.Workload) {
		return
	}
	s.Unreplicated = len(s.Nodes) == 1 || rand.IntN(16) == 0
	if s.Unreplicated {
		s.run.Counts["seeds with topics of one replica"]++
	}
	if rand.IntN(4) == 0 {
		s.run.Counts["seeds with several directories"]++
		for _, n := range s.Nodes {
			n.Settings["log.dirs"] = strings.Join([]string{dirsOf(n)[0], n.DataDir + "-b", n.DataDir + "-c"}[:bt.Pick(1, 2, 2, 3)], ",")
		}
	}
}

// setStatesApart leaves only the cluster state in each node's DataDir.
func (s *simulation) setStatesApart() {
	for _, n := range s.Nodes {
		n.Settings["metadata.log.dir"] = n.DataDir
		n.Settings["log.dirs"] = n.DataDir + "-a"
	}
}

// dirsOf returns the directories for a node's records.
func dirsOf(n *bt.Node) []string {
	return strings.Split(cmp.Or(n.Settings["log.dirs"], n.DataDir), ",")
}

// start starts the nodes that are down.
func (s *simulation) start() {
	if len(s.Nodes) == 1 {
		s.StartAlone()
	} else {
		s.StartAll()
	}
}

// survivable leaves out the faults that this shape of cluster cannot have, or is not promised to survive.
func (s *simulation) survivable(faults []fault) []fault {
	return slices.DeleteFunc(faults, func(f fault) bool {
		// A failed disk makes the only replica refuse messages, and the MQTT publishers do not send those again.
		keepsFsynced := s.durable && (f.name == "power cut of all" || strings.HasPrefix(f.name, "failed ") && s.run.Workload != "mqtt")
		return len(s.Nodes) == 1 && f.needs&needsPeers != 0 || s.Unreplicated && f.needs&needsReplicas != 0 && !keepsFsynced
	})
}

// moveFaults move replicas between the directories of a node, while other faults go on. Every seed with several has them.
func (s *simulation) moveFaults() []fault {
	if !slices.ContainsFunc(s.Nodes, func(n *bt.Node) bool { return len(dirsOf(n)) > 1 }) {
		return nil
	}
	return []fault{{"move between directories", 0, func(n *bt.Node) func() {
		to := kmsg.AlterReplicaLogDirsRequestDir{Dir: bt.Pick(dirsOf(n)...)}
		for _, w := range s.ownTopics() {
			to.Topics = append(to.Topics,
				kmsg.AlterReplicaLogDirsRequestDirTopic{Topic: w.Topic.Name, Partitions: []int32{rand.Int32N(int32(len(w.Replicas)))}})
		}
		s.ask(n, &kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{to}})
		return func() {}
	}}}
}
