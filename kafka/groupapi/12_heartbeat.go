package groupapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
)

// Heartbeat (12), versions 0 to 4: v3 static members (KIP-345).

// Heartbeat renews a member's session and tells the member whether it must rejoin.
func (s *Service) Heartbeat(r *call.Request) {
	req := r.Body.(*kmsg.HeartbeatRequest)
	if !s.coordinator.Run(func(c *group.Coordinator, now group.Now) { c.Heartbeat(now, req, r.Reply) }) {
		resp := req.ResponseKind().(*kmsg.HeartbeatResponse)
		resp.ErrorCode = errcode.NotCoordinator
		r.Reply(resp)
	}
}
