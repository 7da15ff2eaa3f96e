package groupapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
)

// ConsumerGroupHeartbeat (68), versions 0 to 1 (KIP-848; v1 regular expressions and member ids that clients make).

// ConsumerGroupHeartbeat answers when what the member is told is kept.
func (s *Service) ConsumerGroupHeartbeat(r *call.Request) {
	req := r.Body.(*kmsg.ConsumerGroupHeartbeatRequest)
	client := clientOf(r)
	if !s.run(func(c *group.Coordinator, now group.Now) { c.ConsumerHeartbeat(now, req, client, r.Reply) }) {
		resp := req.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
		resp.ErrorCode = errcode.NotCoordinator
		r.Reply(resp)
	}
}
