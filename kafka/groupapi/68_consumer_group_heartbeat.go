package groupapi

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
)

// ConsumerGroupHeartbeat (68), versions 0 to 1 (KIP-848; v1 regular expressions and member ids that clients make).

// ConsumerGroupHeartbeat responds once the state that the response reveals is replicated.
func (s *Service) ConsumerGroupHeartbeat(r *call.Request) {
	req := r.Body.(*kmsg.ConsumerGroupHeartbeatRequest)
	refuse := func(code int16) {
		resp := req.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
		resp.ErrorCode = code
		r.Reply(resp)
	}
	client := clientOf(r)
	if session := r.Session; session.Restricted() {
		hidden := func(topic string) bool { return !session.Authorize(acl.Describe, acl.Topic, topic) }
		if slices.ContainsFunc(req.SubscribedTopicNames, hidden) {
			refuse(errcode.TopicAuthorizationFailed)
			return
		}
		rights := session.Rights()
		client.Sees = func(topic string) bool { return rights.Allows(acl.Describe, acl.Topic, topic) }
	}
	if !s.coordinator.Run(func(c *group.Coordinator, now group.Now) { c.ConsumerHeartbeat(now, req, client, r.Reply) }) {
		refuse(errcode.NotCoordinator)
	}
}
