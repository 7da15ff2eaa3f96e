package group

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// armSession restarts m's session timer, which removes m unless it is heard from within d.
func (c *Coordinator) armSession(g *classic, m *member, d time.Duration) {
	c.schedule(g.id, &m.session, c.now.Monotonic+d, func() {
		// A member with a pending request cannot send heartbeats, so it stays. A fresh member has used up freshTimeout.
		if !m.fresh && (m.join != nil || m.sync != nil) {
			return
		}
		c.metrics.MembersExpired++
		c.remove(g, m)
	})
}

// remove removes a member and rebalances the rest of the group.
func (c *Coordinator) remove(g *classic, m *member) {
	c.dropMember(g, m)
	switch g.state {
	case stable, completing:
		c.rebalance(g)
	case preparing:
		c.completeWhenAllJoined(g)
	}
}

// Heartbeat answers a Heartbeat request.
func (c *Coordinator) Heartbeat(now Now, req *kmsg.HeartbeatRequest, reply Reply) {
	c.now = now
	reply = once(reply)
	answer := func(code int16) {
		r := kmsg.NewPtrHeartbeatResponse()
		r.ErrorCode = code
		reply(r)
	}
	defer c.contain(req.Group, func() { answer(kerr.NotCoordinator.Code) })
	if other := c.consumer(req.Group); other != nil {
		c.heartbeatConsumer(other, req, answer)
		return
	}
	answer(code(c.heartbeat(req)))
}

func (c *Coordinator) heartbeat(req *kmsg.HeartbeatRequest) error {
	if req.Group == "" {
		return kerr.InvalidGroupID
	}
	g := c.classic(req.Group)
	if g == nil {
		return kerr.UnknownMemberID
	}
	m, err := g.validate(req.MemberID, req.InstanceID)
	switch {
	case err != nil:
		return err
	case req.Generation != g.generation:
		return kerr.IllegalGeneration
	case g.state == empty:
		return kerr.UnknownMemberID
	}
	c.armSession(g, m, m.sessionTimeout)
	if g.state == preparing {
		return kerr.RebalanceInProgress
	}
	return nil
}

// Leave answers a LeaveGroup request. From v3 on, each member gets its own error code.
func (c *Coordinator) Leave(now Now, req *kmsg.LeaveGroupRequest, reply Reply) {
	c.now = now
	reply = once(reply)
	defer c.contain(req.Group, func() { reply(&kmsg.LeaveGroupResponse{ErrorCode: kerr.NotCoordinator.Code}) })
	r := kmsg.NewPtrLeaveGroupResponse()
	if req.Group == "" {
		r.ErrorCode = kerr.InvalidGroupID.Code
		reply(r)
		return
	}
	if other := c.consumer(req.Group); other != nil {
		c.leaveConsumer(other, req, reply)
		return
	}
	g := c.classic(req.Group)
	if req.Version < 3 {
		r.ErrorCode = code(c.leave(g, req.MemberID, nil))
		reply(r)
		return
	}
	for i := range req.Members {
		in := &req.Members[i]
		out := kmsg.NewLeaveGroupResponseMember()
		out.MemberID, out.InstanceID = in.MemberID, in.InstanceID
		out.ErrorCode = code(c.leave(g, in.MemberID, in.InstanceID))
		r.Members = append(r.Members, out)
	}
	reply(r)
}

func (c *Coordinator) leave(g *classic, id string, instance *string) error {
	if g == nil {
		return kerr.UnknownMemberID
	}
	if g.pending[id] != nil && instance == nil {
		c.dropPending(g, id)
		c.completeWhenAllJoined(g)
		return nil
	}
	m, err := g.byInstance[text(instance)], error(nil)
	if instance == nil || id != "" || m == nil {
		m, err = g.validate(id, instance)
		if err != nil {
			return err
		}
	}
	c.remove(g, m)
	return nil
}

func text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
