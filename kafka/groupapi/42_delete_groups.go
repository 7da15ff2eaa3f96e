package groupapi

import (
	"context"
	"sync/atomic"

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
	var allowed []string
	rows := map[string]int{}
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
			allowed, rows[id] = append(allowed, id), len(resp.Groups)
		}
		resp.Groups = append(resp.Groups, out)
	}
	var left atomic.Int64 // The deletions in flight, and one until all have begun.
	left.Store(1)
	ended := func() {
		if left.Add(-1) == 0 {
			r.Reply(resp)
		}
	}
	s.each(allowed, func(c *group.Coordinator, id string) {
		if c == nil {
			return
		}
		left.Add(1)
		out := &resp.Groups[rows[id]]
		c.DeleteGroup(c.Now(), id, func(err error) {
			out.ErrorCode, out.ErrorMessage = codeOfGroup(err)
			ended()
		})
	}, ended)
}
