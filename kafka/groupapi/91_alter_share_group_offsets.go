package groupapi

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
	"millrace/node"
)

// AlterShareGroupOffsets (91), version 0 (KIP-932).

// AlterShareGroupOffsets sets the start offsets of an empty share group, and creates the group if it does not exist.
func (s *Service) AlterShareGroupOffsets(r *call.Request) {
	req := r.Body.(*kmsg.AlterShareGroupOffsetsRequest)
	resp := req.ResponseKind().(*kmsg.AlterShareGroupOffsetsResponse)
	image := s.node.Image()
	var starts []group.ShareStart
	byPartition := map[model.ShardID]int64{}
	for _, in := range req.Topics {
		out := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: in.Topic}
		topic, err := r.Topic(in.Topic).Find(image)
		if topic != nil {
			out.TopicID = topic.ID
		}
		for _, p := range in.Partitions {
			answer := kmsg.AlterShareGroupOffsetsResponseTopicPartition{Partition: p.Partition}
			switch {
			case topic == nil || topic.Partition(p.Partition) == nil:
				answer.ErrorCode = errcode.Of(cmp.Or(err, node.ErrUnknownPartition))
			case p.StartOffset < 0:
				answer.ErrorCode, answer.ErrorMessage = errcode.InvalidRequest, new("StartOffset can't be negative.")
			default:
				starts = append(starts, group.ShareStart{Topic: topic.ID, Partition: p.Partition, Offset: p.StartOffset})
				byPartition[model.ShardID{Topic: topic.ID, Partition: p.Partition}] = p.StartOffset
			}
			out.Partitions = append(out.Partitions, answer)
		}
		resp.Topics = append(resp.Topics, out)
	}
	resp.ErrorCode, resp.ErrorMessage = s.protectLetters(r.Ctx, req.GroupID, byPartition)
	if resp.ErrorCode != errcode.None {
		resp.Topics = nil
		r.Reply(resp)
		return
	}
	done := func(err error) {
		resp.ErrorCode, resp.ErrorMessage = codeOfGroup(err)
		if err != nil {
			resp.Topics = nil
		}
		r.Reply(resp)
	}
	if !s.coordinator.Run(func(c *group.Coordinator, now group.Now) { c.AlterShareOffsets(now, req.GroupID, starts, done) }) {
		done(kerr.NotCoordinator)
	}
}
