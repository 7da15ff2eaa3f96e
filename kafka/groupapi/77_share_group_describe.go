package groupapi

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
)

// ShareGroupDescribe (77), version 1 (KIP-932).

// ShareGroupDescribe shows share groups with their members.
func (s *Service) ShareGroupDescribe(r *call.Request) {
	req := r.Body.(*kmsg.ShareGroupDescribeRequest)
	resp := req.ResponseKind().(*kmsg.ShareGroupDescribeResponse)
	resp.Groups = slices.Grow(resp.Groups, len(req.GroupIDs))
	readsHidden := func(m kmsg.ShareGroupDescribeResponseGroupMember) bool {
		return slices.ContainsFunc(m.SubscribedTopicNames, func(topic string) bool { return !r.May(acl.Topic, topic) })
	}
	s.each(req.GroupIDs, func(c *group.Coordinator, id string) {
		out := kmsg.NewShareGroupDescribeResponseGroup()
		out.GroupID, out.ErrorCode = id, errcode.NotCoordinator
		if !r.May(acl.Group, id) {
			out.ErrorCode = errcode.GroupAuthorizationFailed
		} else if c != nil {
			if found := c.ShareDescribe(id); r.Session.Restricted() && slices.ContainsFunc(found.Members, readsHidden) {
				out.ErrorCode, out.ErrorMessage = errcode.TopicAuthorizationFailed, call.TextOrNull(hiddenTopics)
			} else {
				out = found
			}
		}
		if req.IncludeAuthorizedOperations && out.ErrorCode == errcode.None {
			out.AuthorizedOperations = call.Operations(r.Session.Rights(), acl.Group, id)
		}
		resp.Groups = append(resp.Groups, out)
	}, func() { r.Reply(resp) })
}
