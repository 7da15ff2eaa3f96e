package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Sync answers a SyncGroup request once the leader has sent the assignment. The group takes ownership of the assignments in
// req.
func (c *Coordinator) Sync(now Now, req *kmsg.SyncGroupRequest, reply Reply) {
	c.now = now
	reply = once(reply)
	refuse := func(err error) { reply(failedSync(code(err))) }
	defer c.contain(req.Group, func() { refuse(kerr.NotCoordinator) })
	g := c.classic(req.Group)
	if req.Group == "" {
		refuse(kerr.InvalidGroupID)
		return
	}
	if other := c.consumer(req.Group); other != nil {
		c.syncConsumer(other, req, reply)
		return
	}
	if g == nil {
		refuse(kerr.UnknownMemberID)
		return
	}
	m, err := g.validate(req.MemberID, req.InstanceID)
	switch {
	case err != nil:
		refuse(err)
	case req.Generation != g.generation:
		refuse(kerr.IllegalGeneration)
	case req.ProtocolType != nil && *req.ProtocolType != g.protocolType || req.Protocol != nil && *req.Protocol != g.protocol:
		refuse(kerr.InconsistentGroupProtocol)
	case g.state == empty:
		refuse(kerr.UnknownMemberID)
	case g.state == preparing:
		refuse(kerr.RebalanceInProgress)
	case g.state == stable:
		delete(g.unsynced, m.id)
		r := g.synced(m)
		c.whenGroupApplied(&g.written, func() { reply(r) }, func() { refuse(kerr.NotCoordinator) })
	default:
		delete(g.unsynced, m.id)
		m.answerSync(failedSync(kerr.RebalanceInProgress.Code)) // Fail an earlier request that the client abandoned.
		m.sync = reply
		if m.id == g.leader {
			c.assign(g, req.GroupAssignment)
		}
	}
}

// assign accepts the leader's assignment. The group becomes stable, and each waiting member is sent its part.
func (c *Coordinator) assign(g *classic, list []kmsg.SyncGroupRequestGroupAssignment) {
	total := 0
	for i := range list {
		total += len(list[i].MemberAssignment)
	}
	if !c.admitsAssignments(g, total) {
		// Do as Kafka does when the record is too large for its log: fail the assignment and rebalance again.
		for _, m := range g.members {
			m.answerSync(failedSync(kerr.UnknownServerError.Code))
		}
		c.rebalance(g)
		return
	}
	for _, m := range g.members {
		c.setAssignment(m, nil)
	}
	for i := range list {
		if m := g.byID[list[i].MemberID]; m != nil {
			c.setAssignment(m, list[i].MemberAssignment)
		}
	}
	c.transition(g, stable)
	c.keep(g)
	for _, m := range g.members {
		if m.sync == nil {
			continue
		}
		reply, r := m.sync, g.synced(m)
		m.sync = nil
		c.armSession(g, m, m.sessionTimeout)
		c.whenGroupApplied(&g.written, func() { reply(r) }, func() { reply(failedSync(kerr.NotCoordinator.Code)) })
	}
}

// admitsAssignments reports whether the limits allow g to have assignments of so many bytes. The budget refuses only large ones.
func (c *Coordinator) admitsAssignments(g *classic, bytes int) bool {
	if bytes > recordBytesMax || c.metadataBytes+bytes > metadataBytesMax+recordBytesMax {
		c.metrics.Refused++
		return false
	}
	for _, m := range g.members {
		bytes -= max(len(m.assignment), smallMemberBytes)
	}
	leader := g.byID[g.leader]
	return c.makeRoom(applicant{g.id, Client{ID: leader.clientID, Host: leader.host}}, usage{live: bytes}) == nil
}

func (c *Coordinator) setAssignment(m *member, b []byte) {
	c.metadataBytes += len(b) - len(m.assignment)
	m.assignment = b
}

// expireSyncs removes the members of a generation that never asked for their assignment.
func (c *Coordinator) expireSyncs(g *classic, generation int32) {
	if g.generation != generation || g.state != completing && g.state != stable || len(g.unsynced) == 0 {
		return
	}
	for _, m := range append([]*member(nil), g.members...) {
		if g.unsynced[m.id] {
			c.metrics.MembersExpired++
			c.dropMember(g, m)
		}
	}
	c.rebalance(g)
}

// synced returns m's SyncGroup response.
func (g *classic) synced(m *member) *kmsg.SyncGroupResponse {
	r := kmsg.NewPtrSyncGroupResponse()
	r.ProtocolType, r.Protocol = kmsg.StringPtr(g.protocolType), kmsg.StringPtr(g.protocol)
	r.MemberAssignment = m.assignment
	return r
}

func failedSync(code int16) *kmsg.SyncGroupResponse {
	r := kmsg.NewPtrSyncGroupResponse()
	r.ErrorCode = code
	return r
}
