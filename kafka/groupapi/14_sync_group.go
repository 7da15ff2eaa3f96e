package groupapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
)

// SyncGroup (14), versions 0 to 5: v3 static members (KIP-345), v5 protocol type and name (KIP-559), which a request
// must carry there.

// SyncGroup responds once the group leader's assignment is replicated.
func (s *Service) SyncGroup(r *call.Request) {
	req := r.Body.(*kmsg.SyncGroupRequest)
	refuse := func(code int16) {
		resp := req.ResponseKind().(*kmsg.SyncGroupResponse)
		resp.ErrorCode = code
		r.Reply(resp)
	}
	if r.Version >= 5 && (req.ProtocolType == nil || req.Protocol == nil) {
		refuse(errcode.InconsistentGroupProtocol)
		return
	}
	for i := range req.GroupAssignment {
		req.GroupAssignment[i].MemberAssignment = r.Own(req.GroupAssignment[i].MemberAssignment)
	}
	r.Forget()
	if !s.coordinator.Run(func(c *group.Coordinator, now group.Now) { c.Sync(now, req, r.Reply) }) {
		refuse(errcode.NotCoordinator)
	}
}
