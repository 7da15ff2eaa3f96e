package groupapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
)

// LeaveGroup (13), versions 0 to 5: v3 several members, also by instance id (KIP-345), v5 reason (KIP-800).

// LeaveGroup removes members from a group.
func (s *Service) LeaveGroup(r *call.Request) {
	req := r.Body.(*kmsg.LeaveGroupRequest)
	if !s.coordinator.Run(func(c *group.Coordinator, now group.Now) { c.Leave(now, req, r.Reply) }) {
		resp := req.ResponseKind().(*kmsg.LeaveGroupResponse)
		resp.ErrorCode = errcode.NotCoordinator
		r.Reply(resp)
	}
}
