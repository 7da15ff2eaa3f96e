package groupapi

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
	"millrace/node"
)

// OffsetDelete (47), version 0 (KIP-496).

// OffsetDelete deletes a group's committed offsets in topics to which no member is subscribed.
func (s *Service) OffsetDelete(r *call.Request) {
	req := r.Body.(*kmsg.OffsetDeleteRequest)
	resp := req.ResponseKind().(*kmsg.OffsetDeleteResponse)
	image := s.node.Image()
	var places []group.Place
	var at []*int16
	resp.Topics = make([]kmsg.OffsetDeleteResponseTopic, len(req.Topics))
	for i := range req.Topics {
		in, out := &req.Topics[i], &resp.Topics[i]
		out.Topic = in.Topic
		out.Partitions = make([]kmsg.OffsetDeleteResponseTopicPartition, len(in.Partitions))
		topic, err := node.TopicRef{Name: []byte(in.Topic), Session: r.Session, Operation: acl.Read}.Find(image)
		for j := range in.Partitions {
			answer := &out.Partitions[j]
			answer.Partition = in.Partitions[j].Partition
			if topic == nil || topic.Partition(answer.Partition) == nil {
				answer.ErrorCode = errcode.Of(cmp.Or(err, node.ErrUnknownPartition))
				continue
			}
			places = append(places, group.Place{Topic: topic.ID, Name: topic.Name, Partition: answer.Partition})
			at = append(at, &answer.ErrorCode)
		}
	}
	done := func(err error, codes []int16) {
		if err != nil {
			resp.ErrorCode, _ = codeOfGroup(err)
			resp.Topics = nil
		}
		for i, code := range codes {
			*at[i] = code
		}
		r.Reply(resp)
	}
	if !s.coordinator.Run(func(c *group.Coordinator, now group.Now) { c.DeleteOffsets(now, req.Group, places, done) }) {
		resp.ErrorCode, resp.Topics = errcode.NotCoordinator, nil
		r.Reply(resp)
	}
}
