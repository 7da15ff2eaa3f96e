//go:build sim

package scenario

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/adminapi"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

// operatorFaults are what operators do, carefully or not.
func (s *simulation) operatorFaults() []fault {
	return []fault{
		{"preferred leaders", 0, func(n *bt.Node) func() {
			s.ask(n, kmsg.NewPtrElectLeadersRequest())
			return func() {}
		}},
		{"maintenance", needsPeers, func(n *bt.Node) func() {
			s.setMaintenance(n, true)
			s.repairs = append(s.repairs, func() { s.Await("the maintenance ends", func() bool { return s.setMaintenance(n, false) }) })
			return func() { s.setMaintenance(n, false) }
		}},
		{"hasty rolling restart", needsAllNodes, func(*bt.Node) func() {
			for _, i := range rand.Perm(len(s.Nodes)) {
				s.Nodes[i].Stop(s.T)
				s.Nodes[i].Spawn(s.T)
				time.Sleep(rand.N(300 * time.Millisecond))
			}
			return func() {}
		}},
		{"reassignment", needsReplicas, func(n *bt.Node) func() {
			s.ask(n, checker.Reassignment(s.ownTopics(), func([]int32) []int32 { return lab.SomeOf(rand.Perm, s.Others(n)) }))
			s.repairs, s.latent = append(s.repairs, s.restoreAssignments), true
			return func() {}
		}},
		{removal, needsNode | needsReplicas, s.remove},
		s.formFault(),
	}
}

const removal = "removal"

// setMaintenance reports whether the change is confirmed.
func (s *simulation) setMaintenance(n *bt.Node, on bool) bool {
	req := &kmsg.ElectLeadersRequest{Topics: []kmsg.ElectLeadersRequestTopic{}, TimeoutMillis: 2000}
	req.UnknownTags.Set(adminapi.MaintenanceTag, fmt.Appendf(nil, `{"node_id": %d, "on": %t}`, n.ID, on))
	resp, _ := s.ask(bt.Pick(s.Nodes...), req).(*kmsg.ElectLeadersResponse)
	return resp != nil && resp.ErrorCode == bt.ErrNone
}

// ownTopics leaves out those of a mirror's source, and those that the brokers have created.
func (s *simulation) ownTopics() []*checker.Workload {
	return slices.DeleteFunc(s.topics(), func(w *checker.Workload) bool { return w.Lab != s.Lab || w.Replicas == nil })
}

// remove takes a node out of the cluster, and adds an empty one under its id. Other faults may stop the command at any step.
func (s *simulation) remove(n *bt.Node) (end func()) {
	if s.selfHealing() { // It would fill the new node a minute after the last start of a node, which may be long after the faults.
		s.repairs = append(s.repairs, s.endHealing)
	}
	s.repairs, s.latent = append(s.repairs, s.restoreAssignments), true
	n.Stop(s.T)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if _, err := s.command("cluster", "remove", fmt.Sprint(n.ID), "--lower-replication-factor", "--timeout=10s",
			"--broker", strings.Join(s.Addrs(), ",")); err == nil {
			s.run.Counts["nodes removed"]++
		}
	}()
	for {
		select {
		case <-ended:
			return func() {
				n.Wipe(s.T)
				n.Spawn(s.T)
			}
		case <-time.After(time.Minute): // The command waits for records that only this node has.
			n.Spawn(s.T)
			time.Sleep(10 * time.Second)
			n.Stop(s.T)
		}
	}
}

// restoreAssignments also overrides a reassignment that is unfinished or in doubt.
func (s *simulation) restoreAssignments() {
	s.Await("the replicas are assigned as before", func() bool {
		resp, _ := s.ask(bt.Pick(s.Nodes...), checker.Reassignment(s.ownTopics(), slices.Clone)).(*kmsg.AlterPartitionAssignmentsResponse)
		return resp != nil && lab.Reassigned(resp)
	})
	for _, w := range s.ownTopics() {
		w.AwaitInSync()
	}
}
