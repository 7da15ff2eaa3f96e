package groupapi

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/engine/model"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
)

// DeleteGroups (42), versions 0 to 3 (KIP-229; v3 error messages, KIP-1043).

// DeleteGroups deletes empty groups and responds when all of them are gone. A group that is named twice gets one result. A
// share group is not deleted while it has dead letters that are not written yet.
func (s *Service) DeleteGroups(r *call.Request) {
	req := r.Body.(*kmsg.DeleteGroupsRequest)
	resp := req.ResponseKind().(*kmsg.DeleteGroupsResponse)
	var seen call.Seen[string]
	var allowed []int
	ctx, cancel := context.WithTimeout(r.Ctx, lettersWait) // for all groups together
	defer cancel()
	for _, id := range req.Groups {
		if seen.Again(id) {
			continue
		}
		out := kmsg.NewDeleteGroupsResponseGroup()
		out.Group, out.ErrorCode = id, errcode.GroupAuthorizationFailed
		if r.May(acl.Group, id) {
			out.ErrorCode, out.ErrorMessage = s.protectLetters(ctx, id, s.neverAgain(id, func(model.TopicID) bool { return true }))
		}
		if out.ErrorCode == errcode.None {
			out.ErrorCode = errcode.NotCoordinator
			allowed = append(allowed, len(resp.Groups))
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
				left--
				if left == 0 {
					r.Reply(resp)
				}
			})
		}
	}
	if !s.coordinator.Run(remove) {
		r.Reply(resp)
	}
}
