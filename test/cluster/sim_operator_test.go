//go:build sim

package cluster

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// operatorFaults are what operators do, carefully or not.
func (s *simulation) operatorFaults() []simFault {
	return []simFault{
		{"preferred leaders", 0, func(n *bt.Node) func() {
			s.ask(n, kmsg.NewPtrElectLeadersRequest())
			return func() {}
		}},
		{"hasty rolling restart", needsAllNodes, func(*bt.Node) func() {
			for _, i := range rand.Perm(len(s.Nodes)) {
				s.Nodes[i].Stop(s.t)
				s.Nodes[i].Spawn(s.t)
				time.Sleep(rand.N(300 * time.Millisecond))
			}
			return func() {}
		}},
		{"reassignment", needsReplicas, func(n *bt.Node) func() {
			s.ask(n, reassignment(s.ownTopics(), func([]int32) []int32 { return someOf(rand.Perm, s.Others(n)) }))
			s.repairs, s.latent = append(s.repairs, s.restoreAssignments), true
			return func() {}
		}},
		{removal, needsNode | needsReplicas, s.remove},
		{"recreated topic", 0, s.recreateTopic},
	}
}

const removal = "removal"

// ownTopics leaves out those of a mirror's source, and those that the brokers have created.
func (s *simulation) ownTopics() []*workload {
	return slices.DeleteFunc(s.topics(), func(w *workload) bool { return w.l != s.lab || w.replicas == nil })
}

// remove takes a node out of the cluster, and adds an empty one under its id. Other faults may stop the command at any step.
func (s *simulation) remove(n *bt.Node) (end func()) {
	s.repairs, s.latent = append(s.repairs, s.restoreAssignments), true
	n.Stop(s.t)
	if _, err := s.command("cluster", "remove", fmt.Sprint(n.ID), "--lower-replication-factor", "--timeout=10s",
		"--broker", strings.Join(s.Addrs(), ",")); err == nil {
		s.run.Counts["nodes removed"]++
	}
	return func() {
		n.Wipe(s.t)
		n.Spawn(s.t)
	}
}

// recreateTopic creates a topic under a name that is used again and again, writes the topic's id to it, and deletes it. No replica
// may serve a record of an earlier topic.
func (s *simulation) recreateTopic(*bt.Node) (end func()) {
	const name = "recreated"
	spec := bt.NewTopicSpec(name, 1, nil)
	spec.ReplicationFactor = 3
	s.ask(bt.Pick(s.Nodes...), bt.CreateTopicsRequest(false, spec))
	metadata, _ := s.ask(bt.Pick(s.Nodes...), bt.MetadataRequest(name)).(*kmsg.MetadataResponse)
	if metadata == nil || metadata.Topics[0].ErrorCode != 0 {
		return func() {}
	}
	topic := bt.Topic{Name: name, ID: metadata.Topics[0].TopicID}
	id := fmt.Sprintf("%x", topic.ID)
	for _, n := range s.Nodes {
		s.ask(n, bt.ProduceRequest(13, -1, topic, bt.Part{Records: bt.BatchOf(id).Encode()}))
	}
	return func() {
		for _, n := range s.Nodes {
			resp, _ := s.ask(n, bt.FetchRequest(16, 0, topic, bt.FetchFrom{})).(*kmsg.FetchResponse)
			if resp == nil || len(resp.Topics) == 0 {
				continue
			}
			records, _, err := bt.Delivered(resp.Topics[0].Partitions[0], 0)
			s.run.Counts["records read from recreated topics"] += len(records)
			if resp.Topics[0].Partitions[0].ErrorCode == 0 && err != nil ||
				slices.ContainsFunc(records, func(r bt.Record) bool { return string(r.Value) != id }) {
				s.t.Errorf("node %d serves topic %s with %v, %v", n.ID, id, records, err)
			}
		}
		byID := []kmsg.DeleteTopicsRequestTopic{{TopicID: topic.ID}}
		s.ask(bt.Pick(s.Nodes...), &kmsg.DeleteTopicsRequest{TimeoutMillis: 3000, Topics: byID})
	}
}

// restoreAssignments also overrides a reassignment that is unfinished or in doubt.
func (s *simulation) restoreAssignments() {
	s.await("the replicas are assigned as before", func() bool {
		resp, _ := s.ask(bt.Pick(s.Nodes...), reassignment(s.ownTopics(), slices.Clone)).(*kmsg.AlterPartitionAssignmentsResponse)
		return resp != nil && reassigned(resp)
	})
	for _, w := range s.ownTopics() {
		w.awaitInSync()
	}
}
