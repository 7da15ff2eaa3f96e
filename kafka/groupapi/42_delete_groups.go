package groupapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
)

// DeleteGroups (42), versions 0 to 3 (KIP-229; v3 error messages, KIP-1043).

// DeleteGroups forgets groups without members, and answers when all of them are gone. One that is named twice is
// answered once.
func (s *Service) DeleteGroups(r *call.Request) {
	req := r.Body.(*kmsg.DeleteGroupsRequest)
	resp := req.ResponseKind().(*kmsg.DeleteGroupsResponse)
	var seen call.Seen[string]
	var allowed []int
	for _, id := range req.Groups {
		if seen.Again(id) {
			continue
		}
		out := kmsg.NewDeleteGroupsResponseGroup()
		out.Group, out.ErrorCode = id, errcode.NotCoordinator
		if r.May(acl.Group, id) {
			allowed = append(allowed, len(resp.Groups))
		} else {
			out.ErrorCode = errcode.GroupAuthorizationFailed
		}
		resp.Groups = append(resp.Groups, out)
	}
	if len(allowed) == 0 {
		r.Reply(resp)
		return
	}
	left := len(allowed)
	remove := func(c *group.Coordinator, now group.Now) {
		for _, i := range allowed {
			out := &resp.Groups[i]
			c.DeleteGroup(now, out.Group, func(err error) {
				out.ErrorCode, out.ErrorMessage = codeOfGroup(err)
				if left--; left == 0 {
					r.Reply(resp)
				}
			})
		}
	}
	if !s.Run(remove) {
		r.Reply(resp)
	}
}
