package adminapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
	"millrace/kafka/call"
	"millrace/meta/cluster"
)

// ListPartitionReassignments (46), version 0 (KIP-455). A null list of topics means all.

// ListPartitionReassignments leaves out partitions that are unknown or not being reassigned.
func (s *Service) ListPartitionReassignments(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.ListPartitionReassignmentsRequest)
	resp := req.ResponseKind().(*kmsg.ListPartitionReassignmentsResponse)
	image := s.node.Image()
	if req.Topics == nil {
		total := 0
		for topic, partitions := range partitionsWhere(image, (*cluster.Partition).Reassigning) {
			req.Topics = append(req.Topics, kmsg.ListPartitionReassignmentsRequestTopic{Topic: topic, Partitions: partitions})
			total += len(partitions)
		}
		if !r.Reserve(total) {
			return nil
		}
	}
	var seen call.Seen[model.ShardID]
	for _, in := range req.Topics {
		out := kmsg.ListPartitionReassignmentsResponseTopic{Topic: in.Topic}
		for _, index := range in.Partitions {
			if id, p, err := findPartition(image, in.Topic, index); err == nil && p.Reassigning() && !seen.Again(id) {
				listed := kmsg.ListPartitionReassignmentsResponseTopicPartition{
					Partition: index, Replicas: p.Replicas, AddingReplicas: p.Adding(), RemovingReplicas: p.Removing()}
				SetMoveRate(&listed.UnknownTags, p.MoveRate())
				out.Partitions = append(out.Partitions, listed)
			}
		}
		if out.Partitions != nil {
			resp.Topics = append(resp.Topics, out)
		}
	}
	return resp
}
