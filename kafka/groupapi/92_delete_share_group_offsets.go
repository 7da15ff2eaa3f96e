package groupapi

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/engine/model"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
	"millrace/node"
)

// DeleteShareGroupOffsets (92), version 0 (KIP-932).

// DeleteShareGroupOffsets deletes the state of an empty share group in the given topics.
func (s *Service) DeleteShareGroupOffsets(r *call.Request) {
	req := r.Body.(*kmsg.DeleteShareGroupOffsetsRequest)
	resp := req.ResponseKind().(*kmsg.DeleteShareGroupOffsetsResponse)
	image := s.node.Image()
	var topics []model.TopicID
	named := map[model.TopicID]bool{}
	var at []*kmsg.DeleteShareGroupOffsetsResponseTopic
	resp.Topics = make([]kmsg.DeleteShareGroupOffsetsResponseTopic, len(req.Topics))
	for i, in := range req.Topics {
		out := &resp.Topics[i]
		topic, err := node.TopicRef{Name: []byte(in.Topic), Session: r.Session, Operation: acl.Read}.Find(image)
		out.Topic, out.ErrorCode = in.Topic, errcode.Of(err)
		if err == nil {
			out.TopicID = topic.ID
			topics, at = append(topics, topic.ID), append(at, out)
			named[topic.ID] = true
		}
	}
	forgotten := s.neverAgain(req.GroupID, func(id model.TopicID) bool { return named[id] })
	resp.ErrorCode, resp.ErrorMessage = s.protectLetters(r.Ctx, req.GroupID, forgotten)
	if resp.ErrorCode != errcode.None {
		resp.Topics = nil
		r.Reply(resp)
		return
	}
	done := func(err error, known []bool) {
		for i, ok := range known {
			if !ok {
				at[i].ErrorCode, at[i].ErrorMessage = errcode.UnknownTopicOrPartition, new("The group has no offsets in this topic.")
			}
		}
		resp.ErrorCode, resp.ErrorMessage = codeOfGroup(err)
		if err != nil {
			resp.Topics = nil
		}
		r.Reply(resp)
	}
	if !s.coordinator.Run(func(c *group.Coordinator, now group.Now) { c.DeleteShareOffsets(now, req.GroupID, topics, done) }) {
		done(kerr.NotCoordinator, nil)
	}
}
