package groupapi

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
)

// ConsumerGroupDescribe (69), versions 0 to 1 (KIP-848; v1 the type of a member, for groups that change their
// protocol).

// ConsumerGroupDescribe shows groups of the consumer protocol with their members.
func (s *Service) ConsumerGroupDescribe(r *call.Request) {
	req := r.Body.(*kmsg.ConsumerGroupDescribeRequest)
	resp := req.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
	resp.Groups = slices.Grow(resp.Groups, len(req.Groups)) // growing by append would leave several times as much garbage
	s.each(req.Groups, func(c *group.Coordinator, id string) {
		out := kmsg.NewConsumerGroupDescribeResponseGroup()
		out.Group, out.ErrorCode = id, errcode.NotCoordinator
		if c != nil {
			out = c.ConsumerDescribe(id)
		}
		if req.IncludeAuthorizedOperations && out.ErrorCode == errcode.None {
			out.AuthorizedOperations = operationsOfGroup
		}
		resp.Groups = append(resp.Groups, out)
	}, func() { r.Reply(resp) })
}
