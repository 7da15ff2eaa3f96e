//go:build sim

package scenario

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

// scratchFaults each bring a short-lived topic and its checker, for situations that no workload's topic could survive. Other
// faults may stop them at any step.
func (s *simulation) scratchFaults() []fault {
	return append([]fault{
		{"recreated topic", 0, s.recreateTopic},
		{"reassignment to a node that is down", needsNode | needsReplicas, s.reassignToDownNode},
		{"power cut of an only replica", needsNode | needsReplicas, s.cutPowerOfOnlyReplica},
	}, s.fillFaults(fault{"records fill one disk", needsNode | needsPeers, s.fillOneDisk})...)
}

// scratchTopic creates a topic of one partition, unless it exists. ok is false if a node that knows it cannot be found at once.
func (s *simulation) scratchTopic(name string, replicas ...int32) (topic bt.Topic, ok bool) {
	return s.scratchTopicWith(map[string]string{"min.insync.replicas": "1"}, name, replicas...)
}

func (s *simulation) scratchTopicWith(configs map[string]string, name string, replicas ...int32) (topic bt.Topic, ok bool) {
	spec := bt.NewTopicSpec(name, -1, configs)
	spec.ReplicationFactor, spec.ReplicaAssignment = -1, []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}}
	asked := bt.Pick(s.Nodes...)
	s.ask(asked, bt.CreateTopicsRequest(false, spec))
	s.repairs = slices.Insert(s.repairs, 0, func() {
		s.Await("the topic is deleted", func() bool { return s.deleteTopic(kmsg.DeleteTopicsRequestTopic{Topic: &name}) })
	})
	metadata, _ := s.ask(asked, bt.MetadataRequest(name)).(*kmsg.MetadataResponse)
	if metadata == nil || metadata.Topics[0].ErrorCode != 0 {
		return topic, false
	}
	// A topic that begins with one replica in sync stays offline if that one's disk is wiped, whatever its minimum is.
	if configs["min.insync.replicas"] == "2" && len(metadata.Topics[0].Partitions[0].ISR) < min(2, len(replicas)) {
		return topic, false
	}
	return bt.Topic{Name: name, ID: metadata.Topics[0].TopicID}, true
}

func (s *simulation) deleteTopic(topic kmsg.DeleteTopicsRequestTopic) (gone bool) {
	req := &kmsg.DeleteTopicsRequest{TimeoutMillis: 3000, Topics: []kmsg.DeleteTopicsRequestTopic{topic}}
	resp, _ := s.ask(bt.Pick(s.Nodes...), req).(*kmsg.DeleteTopicsResponse)
	return resp != nil && (resp.Topics[0].ErrorCode == 0 || resp.Topics[0].ErrorCode == kerr.UnknownTopicOrPartition.Code)
}

// fetchAll returns a node's answer for partition 0 from offset 0.
func (s *simulation) fetchAll(n *bt.Node, topic bt.Topic) (p kmsg.FetchResponseTopicPartition, ok bool) {
	resp, _ := s.ask(n, bt.FetchRequest(16, 0, topic, bt.FetchFrom{})).(*kmsg.FetchResponse)
	if resp == nil || len(resp.Topics) == 0 {
		return p, false
	}
	return resp.Topics[0].Partitions[0], resp.Topics[0].Partitions[0].ErrorCode == 0
}

// recreateTopic creates a topic under a name that is used again and again, writes the topic's id to it, and deletes it. No replica
// may serve a record of an earlier topic.
func (s *simulation) recreateTopic(*bt.Node) (end func()) {
	topic, ok := s.scratchTopic("recreated", []int32{1, 2, 3}[:min(3, len(s.Nodes))]...)
	if !ok {
		return func() {}
	}
	id := fmt.Sprintf("%x", topic.ID)
	for _, n := range s.Nodes {
		s.ask(n, bt.ProduceRequest(13, -1, topic, bt.Part{Records: bt.BatchOf(id).Encode()}))
	}
	return func() {
		for _, n := range s.Nodes {
			p, ok := s.fetchAll(n, topic)
			records, _, err := bt.Delivered(p, 0)
			s.run.Counts["records read from recreated topics"] += len(records)
			if ok && err != nil || slices.ContainsFunc(records, func(r bt.Record) bool { return string(r.Value) != id }) {
				s.T.Errorf("node %d serves topic %s with %v, %v", n.ID, id, records, err)
			}
		}
		s.deleteTopic(kmsg.DeleteTopicsRequestTopic{TopicID: topic.ID})
	}
}

// reassignToDownNode replaces one of two replicas by a node that cannot copy anything. The old replica must stay.
func (s *simulation) reassignToDownNode(n *bt.Node) (end func()) {
	s.kill(n)
	from := lab.SomeOf(rand.Perm, s.Others(n))[:2]
	topic, ok := s.scratchTopic(bt.FreshName("reassigned"), from...)
	if ok {
		moved := &checker.Workload{Topic: topic, Replicas: [][]int32{{from[0], n.ID}}}
		s.ask(bt.Pick(s.Others(n)...), checker.Reassignment([]*checker.Workload{moved}, slices.Clone))
	}
	return func() {
		resp, _ := s.ask(bt.Pick(s.Others(n)...), bt.MetadataRequest(topic.Name)).(*kmsg.MetadataResponse)
		if ok && resp != nil && resp.Topics[0].ErrorCode == 0 && !slices.Contains(resp.Topics[0].Partitions[0].Replicas, from[1]) {
			s.T.Errorf("replica %d was given up for node %d, which is down", from[1], n.ID)
		}
		n.Spawn(s.T)
		s.deleteTopic(kmsg.DeleteTopicsRequestTopic{TopicID: topic.ID})
	}
}

// cutPowerOfOnlyReplica may lose a record that was read. Its offset must then be reused under another leader epoch, by which
// consumers notice (KIP-320).
func (s *simulation) cutPowerOfOnlyReplica(n *bt.Node) (end func()) {
	topic, ok := s.scratchTopic(bt.FreshName("unreplicated"), n.ID)
	firstAfterWriting := func(value string) *bt.Batch {
		for try := 0; ok && try < 20; try++ {
			s.ask(n, bt.ProduceRequest(13, -1, topic, bt.Part{Records: bt.BatchOf(value).Encode()}))
			p, _ := s.fetchAll(n, topic)
			if batches, _ := bt.DecodeBatches(p.RecordBatches); len(batches) > 0 {
				return batches[0]
			}
			time.Sleep(200 * time.Millisecond)
		}
		ok = false
		return nil
	}
	before := firstAfterWriting("before")
	s.cutPower(n)
	return func() {
		n.Spawn(s.T)
		if after := firstAfterWriting("after"); ok && string(after.Records[0].Value) == "after" {
			s.run.Counts["offsets reused after a power cut"]++
			if after.LeaderEpoch <= before.LeaderEpoch {
				s.T.Errorf("offset 0 holds two records in leader epoch %d", before.LeaderEpoch)
			}
		}
		s.deleteTopic(kmsg.DeleteTopicsRequestTopic{TopicID: topic.ID})
	}
}
