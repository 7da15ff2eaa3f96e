//go:build sim

package scenario

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/meta/config"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// drawHealing turns self-healing on in half of the seeds. No ordinary fault outlasts its default delay, so the workloads still
// expect their replicas where they have put them.
func (s *simulation) drawHealing() {
	if rand.IntN(2) == 0 {
		s.Set(config.SelfHealing, "true")
		s.run.Counts["seeds with self-healing"]++
	}
}

func (s *simulation) selfHealing() bool { return s.Nodes[0].Settings[config.SelfHealing] != "" }

// healingFaults are lasting faults, for the clusters that have a node to spare.
func (s *simulation) healingFaults() []fault {
	if !s.selfHealing() || len(s.Nodes) < 4 || s.Unreplicated || s.latent {
		return nil
	}
	return s.chosen([]fault{
		{"loss until all its replicas are replaced", needsNode, s.loseUntilReplaced},
		{"refusing disk until its replicas are replaced", needsNode, s.refuseUntilReplaced},
	})
}

func (s *simulation) loseUntilReplaced(n *bt.Node) (end func()) {
	s.beginHealing()
	s.kill(n)
	s.awaitHealed(n, func(p bt.Partition) bool { return slices.Contains(p.Replicas, n.ID) })
	return func() {
		s.endHealing()
		n.Spawn(s.T)
	}
}

// refuseUntilReplaced lets a node run on with a disk that takes no records. A replica that gets none stays in sync.
func (s *simulation) refuseUntilReplaced(n *bt.Node) (end func()) {
	s.recover()
	s.beginHealing()
	endRefusal := readOnly.sparingState(n)
	time.Sleep(lab.PauseMax)
	s.awaitHealed(n, func(p bt.Partition) bool { return len(p.ISR) < len(p.Replicas) })
	return func() {
		s.endHealing()
		endRefusal()
	}
}

func (s *simulation) beginHealing() {
	s.repairs = append(s.repairs, s.restoreAssignments)
	s.latent = true
	s.setHealing(config.SelfHealingDelay, "5000")
}

// endHealing is for later phases, which expect replicas to stay where they are.
func (s *simulation) endHealing() { s.setHealing(config.SelfHealing, "false") }

// awaitHealed waits until no partition is affected by the failure of a node or lacks an in-sync replica, if its rack has another node.
func (s *simulation) awaitHealed(n *bt.Node, affected func(bt.Partition) bool) {
	rack := n.Settings["broker.rack"]
	replaceable := slices.ContainsFunc(s.Others(n), func(other *bt.Node) bool { return other.Settings["broker.rack"] == rack })
	for _, w := range s.ownTopics() {
		s.Await("the failed replicas are replaced", func() bool {
			time.Sleep(time.Second)
			return !replaceable || !slices.ContainsFunc(s.describe(w.Topic.Name).Partitions, func(p bt.Partition) bool {
				return affected(p) || len(p.ISR) < len(w.Replicas[0])
			})
		})
	}
}

func (s *simulation) setHealing(name, value string) {
	req := bt.AlterTopicRequest("", bt.Change(name, int8(kmsg.IncrementalAlterConfigOpSet), &value))
	req.Resources[0].ResourceType = kmsg.ConfigResourceTypeBroker
	s.Await(name+" is set", func() bool {
		resp, _ := s.ask(bt.Pick(s.running()...), req).(*kmsg.IncrementalAlterConfigsResponse)
		return resp != nil && resp.Resources[0].ErrorCode == bt.ErrNone
	})
}
