//go:build sim

package scenario

import (
	"strings"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine/ondisk"
	bt "millrace/test/brokertest"
)

// interruptRegistrations starts nodes, and kills them once the cluster has their registrations and their disks do not.
func (s *simulation) interruptRegistrations(nodes ...*bt.Node) {
	registered := 0
	for _, n := range nodes {
		n.Spawn(s.T)
		logged, writes := len(n.Log()), 0
		n.BeforeDiskOperation = func(k disktest.Kind, path string) {
			if k != disktest.KindCreate || !strings.Contains(path, ondisk.EvidenceName) || !strings.Contains(n.Log()[logged:], "shards recovered") {
				return
			}
			if writes++; writes == 2 { // The first write records the attempt.
				registered++
				time.Sleep(time.Hour) // The kill comes first.
			}
		}
	}
	s.Await("the nodes record their registrations", func() bool { return registered == len(nodes) })
	for _, n := range nodes {
		s.kill(n)
		n.BeforeDiskOperation = nil
	}
}

func TestNodeThatDiesWhileItRegistersLeadsItsEmptyPartitionAgain(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		n := s.Nodes[0]
		topic := s.NewTopic(s.T, nil, []int32{n.ID})
		s.kill(n)
		s.interruptRegistrations(n)
		s.StartAll()
		bt.Require(s.T, "the leader", n.Metadata(s.T, topic.Name).Topics[0].Partitions[0].Leader, 1)
	})
}

func TestNodesThatAllDieWhileTheyRegisterStayEligible(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		p := s.NewPartition(s.Nodes[0])
		s.crashAll(s.kill)(nil)
		s.interruptRegistrations(s.Nodes...)
		s.StartAll()
		p.AwaitEverywhere("first")
		for _, n := range s.Nodes {
			for _, alarm := range []string{"may have lost records", "no eligible replica"} {
				if strings.Contains(n.Log(), alarm) {
					s.T.Errorf("node %d has logged %q", n.ID, alarm)
				}
			}
		}
	})
}
