package groupapi

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
)

// ConsumerGroupDescribe (69), versions 0 to 1 (KIP-848; v1 the type of a member, for groups that change their
// protocol).

const hiddenTopics = "describing a group needs DESCRIBE on all of its topics"

// ConsumerGroupDescribe shows groups of the consumer protocol with their members.
func (s *Service) ConsumerGroupDescribe(r *call.Request) {
	req := r.Body.(*kmsg.ConsumerGroupDescribeRequest)
	resp := req.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
	resp.Groups = slices.Grow(resp.Groups, len(req.Groups)) // growing by append would leave several times as much garbage
	s.each(req.Groups, func(c *group.Coordinator, id string) {
		out := kmsg.NewConsumerGroupDescribeResponseGroup()
		out.Group, out.ErrorCode = id, errcode.NotCoordinator
		if !r.May(acl.Group, id) {
			out.ErrorCode = errcode.GroupAuthorizationFailed
		} else if c != nil {
			out = c.ConsumerDescribe(id)
		}
		if r.Session.Restricted() && namesHiddenTopic(r, out.Members) {
			out = kmsg.NewConsumerGroupDescribeResponseGroup()
			out.Group, out.ErrorCode = id, errcode.TopicAuthorizationFailed
			out.ErrorMessage = call.TextOrNull(hiddenTopics)
		}
		if req.IncludeAuthorizedOperations && out.ErrorCode == errcode.None {
			out.AuthorizedOperations = call.Operations(r.Session.Rights(), acl.Group, id)
		}
		resp.Groups = append(resp.Groups, out)
	}, func() { r.Reply(resp) })
}

func namesHiddenTopic(r *call.Request, members []kmsg.ConsumerGroupDescribeResponseGroupMember) bool {
	hidden := func(topic string) bool { return !r.May(acl.Topic, topic) }
	for _, m := range members {
		if slices.ContainsFunc(m.SubscribedTopics, hidden) {
			return true
		}
		for _, t := range slices.Concat(m.Assignment.TopicPartitions, m.TargetAssignment.TopicPartitions) {
			if hidden(t.Topic) {
				return true
			}
		}
	}
	return false
}
