package groupapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
)

// JoinGroup (11), versions 0 to 9: v1 rebalance timeout, v4 required member id (KIP-394), v5 static members
// (KIP-345), v7 protocol type (KIP-559), v8 reason (KIP-800), v9 skip_assignment (KIP-814).

// JoinGroup responds when the generation begins. That can take minutes, so it copies what it needs and releases the request's
// frame.
func (s *Service) JoinGroup(r *call.Request) {
	req := r.Body.(*kmsg.JoinGroupRequest)
	for i := range req.Protocols {
		req.Protocols[i].Metadata = r.Own(req.Protocols[i].Metadata)
	}
	r.Forget()
	client := clientOf(r)
	if !s.coordinator.Run(func(c *group.Coordinator, now group.Now) { c.Join(now, req, client, r.Reply) }) {
		resp := req.ResponseKind().(*kmsg.JoinGroupResponse)
		resp.ErrorCode, resp.MemberID, resp.Generation = errcode.NotCoordinator, req.MemberID, -1
		r.Reply(resp)
	}
}
