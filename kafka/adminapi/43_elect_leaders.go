package adminapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
)

// ElectLeaders (43), versions 0 to 2 (KIP-183; v1 unclean elections, KIP-460). A null list of topics means all partitions that
// need the election. An unclean election chooses the live replica with the longest log.

const (
	electionPreferred = 0
	electionUnclean   = 1
)

// ElectLeaders responds once the new leaders have taken over.
func (s *Service) ElectLeaders(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.ElectLeadersRequest)
	resp := req.ResponseKind().(*kmsg.ElectLeadersResponse)
	if field, ok := call.Tagged(&req.UnknownTags, MaintenanceTag); ok {
		s.changeMaintenance(r, field, resp)
		return resp
	}
	if topic, ok := call.Tagged(&req.UnknownTags, UnpinTag); ok {
		s.unpin(r, topic, resp)
		return resp
	}

	image := s.node.Image()
	elect := s.node.ElectPreferred
	needed := func(p *cluster.Partition) bool {
		return p.Leader != p.Replicas[0] && !image.InMaintenance(p.Replicas[0])
	}
	switch req.ElectionType {
	case electionPreferred:
	case electionUnclean:
		elect, needed = s.node.ElectUnclean, func(p *cluster.Partition) bool { return p.Leader == cluster.NoLeader }
	default:
		resp.ErrorCode = errcode.InvalidRequest
		return resp
	}
	if req.Topics == nil {
		for topic, partitions := range partitionsWhere(image, needed) {
			req.Topics = append(req.Topics, kmsg.ElectLeadersRequestTopic{Topic: topic, Partitions: partitions})
		}
	}
	var ids []model.ShardID
	var answers []*kmsg.ElectLeadersResponseTopicPartition
	var seen call.Seen[model.ShardID]
	for _, in := range req.Topics {
		out := make([]kmsg.ElectLeadersResponseTopicPartition, 0, len(in.Partitions))
		for _, index := range in.Partitions {
			if id, _, err := findPartition(image, in.Topic, index); err != nil {
				out = append(out, kmsg.ElectLeadersResponseTopicPartition{Partition: index, ErrorCode: errcode.Of(err)})
			} else if !seen.Again(id) {
				out = append(out, kmsg.ElectLeadersResponseTopicPartition{Partition: index})
				ids, answers = append(ids, id), append(answers, &out[len(out)-1])
			}
		}
		resp.Topics = append(resp.Topics, kmsg.ElectLeadersResponseTopic{Topic: in.Topic, Partitions: out})
	}
	if len(ids) == 0 {
		return resp
	}
	ctx, cancel := r.Deadline(req.TimeoutMillis)
	defer cancel()
	outcomes, err := elect(ctx, ids)
	for i, answer := range answers {
		answer.ErrorCode, answer.ErrorMessage = outcomeAt(outcomes, i, err)
	}
	return resp
}
