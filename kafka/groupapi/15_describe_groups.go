package groupapi

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
)

// DescribeGroups (15), versions 0 to 6: v3 authorized operations (KIP-430), v4 instance ids (KIP-345), v6
// GROUP_ID_NOT_FOUND where older ones show a dead group (KIP-1043).

// DescribeGroups shows groups with their members.
func (s *Service) DescribeGroups(r *call.Request) {
	req := r.Body.(*kmsg.DescribeGroupsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeGroupsResponse)
	resp.Groups = slices.Grow(resp.Groups, len(req.Groups)) // growing by append would leave several times as much garbage
	s.each(req.Groups, func(c *group.Coordinator, id string) {
		out := kmsg.NewDescribeGroupsResponseGroup()
		out.Group, out.ErrorCode = id, errcode.NotCoordinator
		if !r.May(acl.Group, id) {
			out.ErrorCode = errcode.GroupAuthorizationFailed
		} else if c != nil {
			out = c.Describe(id, r.Version)
		}
		if req.IncludeAuthorizedOperations && out.ErrorCode == errcode.None {
			out.AuthorizedOperations = call.Operations(r.Session.Rights(), acl.Group, id)
		}
		resp.Groups = append(resp.Groups, out)
	}, func() { r.Reply(resp) })
}
