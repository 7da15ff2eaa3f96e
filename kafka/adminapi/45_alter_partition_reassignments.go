package adminapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
)

// AlterPartitionReassignments (45), versions 0 to 1 (KIP-455; v1 whether the number of replicas may change, KIP-860).
// Null replicas cancel a partition's reassignment.

// PlannedTag is a private, empty tagged field of the request that sets cluster.ReassignPartitions.Planned.
const PlannedTag = 0x4D50

// AlterPartitionReassignments answers when the reassignments have begun.
func (s *Service) AlterPartitionReassignments(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.AlterPartitionAssignmentsRequest)
	resp := req.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
	resp.AllowReplicationFactorChange = req.AllowReplicationFactorChange
	image := s.node.Image()
	command := cluster.ReassignPartitions{KeepFactor: r.Version >= 1 && !req.AllowReplicationFactorChange}
	_, command.Planned = call.Tagged(&req.UnknownTags, PlannedTag)
	command.Rate = MoveRate(&req.UnknownTags)

	var answers []*kmsg.AlterPartitionAssignmentsResponseTopicPartition
	for _, in := range req.Topics {
		out := make([]kmsg.AlterPartitionAssignmentsResponseTopicPartition, len(in.Partitions))
		for i, p := range in.Partitions {
			answer := &out[i]
			answer.Partition = p.Partition
			switch id, _, err := findPartition(image, in.Topic, p.Partition); {
			case err != nil:
				answer.ErrorCode, answer.ErrorMessage = failure(err)
			case p.Replicas != nil && len(p.Replicas) == 0:
				answer.ErrorCode, answer.ErrorMessage = errcode.InvalidReplicaAssignment, call.TextOrNull("the list of replicas is empty")
			case len(p.Replicas) > len(image.Brokers()): // kept out of the Raft log, since it may be huge
				answer.ErrorCode = errcode.InvalidReplicaAssignment
				answer.ErrorMessage = call.TextOrNull("there are more replicas than brokers")
			default:
				command.Reassignments = append(command.Reassignments, cluster.Reassignment{ID: id, Replicas: p.Replicas})
				answers = append(answers, answer)
			}
		}
		resp.Topics = append(resp.Topics, kmsg.AlterPartitionAssignmentsResponseTopic{Topic: in.Topic, Partitions: out})
	}
	if len(answers) == 0 {
		return resp
	}
	ctx, cancel := r.Deadline(req.TimeoutMillis)
	defer cancel()
	outcomes, err := s.node.Grow(ctx, command, func() ([]cluster.Outcome, error) { return s.node.Controller.Operate(ctx, command) })
	for i, answer := range answers {
		answer.ErrorCode, answer.ErrorMessage = outcomeAt(outcomes, i, err)
	}
	return resp
}
