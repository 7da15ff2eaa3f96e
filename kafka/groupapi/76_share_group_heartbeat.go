package groupapi

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/engine/model"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
	"millrace/kafka/group/share"
	"millrace/meta/cluster"
	"millrace/meta/config"
)

// ShareGroupHeartbeat (76), version 1 (KIP-932).

// ShareGroupHeartbeat responds once the state that the response reveals is replicated. The first response already has the
// member's assignment.
func (s *Service) ShareGroupHeartbeat(r *call.Request) {
	req := r.Body.(*kmsg.ShareGroupHeartbeatRequest)
	resp := req.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
	hidden := func(topic string) bool { return !r.Session.Authorize(acl.Describe, acl.Topic, topic) }
	if r.Session.Restricted() && slices.ContainsFunc(req.SubscribedTopicNames, hidden) {
		resp.ErrorCode = errcode.TopicAuthorizationFailed
	} else {
		client, ends, connection := clientOf(r), s.endsAtJoin(req), r.Connection
		heartbeat := func(c *group.Coordinator, now group.Now) {
			c.ShareHeartbeat(now, req, client, ends, r.Reply)
			c.ShareConnected(req.GroupID, req.MemberID, connection)
		}
		if s.coordinator.Run(heartbeat) {
			return
		}
		resp.ErrorCode = errcode.NotCoordinator
	}
	r.Reply(resp)
}

// ShareConnectionClosed notifies the coordinator that a connection which carried a share group's heartbeats has closed. It does
// not block.
func (s *Service) ShareConnectionClosed(id string, connection uint64) {
	s.coordinator.Run(func(c *group.Coordinator, now group.Now) { c.ShareDisconnected(now, id, connection) })
}

// endsAtJoin returns the high watermarks of newly subscribed topics, for a group that starts at the latest offset. Fixing the
// start offsets at the join means that every record produced after the response is delivered, however late the first fetch
// arrives.
func (s *Service) endsAtJoin(req *kmsg.ShareGroupHeartbeatRequest) map[model.ShardID]int64 {
	if req.SubscribedTopicNames == nil || share.CheckHeartbeat(req) != nil || s.node.Clustered() && s.node.ControllerID() != s.node.ID ||
		s.node.ShareConfig(req.GroupID).Reset != config.ResetLatest {
		return nil
	}
	var fresh []*cluster.Topic
	var seen call.Seen[string]
	image := s.node.Image()
	for _, name := range req.SubscribedTopicNames {
		t := image.TopicByName([]byte(name))
		if t == nil || seen.Again(name) {
			continue
		}
		for p := range t.Partitions {
			if _, known := s.store.SharePartition(req.GroupID, t.ID, int32(p)); !known {
				fresh = append(fresh, t)
				break
			}
		}
	}
	return s.coordinator.LeaderWatermarks(fresh)
}
