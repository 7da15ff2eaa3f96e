package group

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/group/consumer"
)

// A group changes its protocol online, member by member (KIP-848). A classic group is upgraded when the first consumer-protocol
// member joins, and downgraded when the last such member leaves. An empty group takes on the protocol of its first member.

// described returns the group in the form that package consumer upgrades.
func (g *classic) described() consumer.ClassicGroup {
	d := consumer.ClassicGroup{Generation: g.generation, Protocol: g.protocol}
	for _, m := range g.members {
		k := consumer.ClassicGroupMember{MemberID: m.id, InstanceID: m.instance, ClientID: m.clientID, ClientHost: m.host,
			SessionTimeout: m.sessionTimeout, RebalanceTimeout: m.rebalanceTimeout, Assignment: m.assignment}
		for _, p := range m.protocols {
			k.Protocols = append(k.Protocols, consumer.Protocol{Name: p.name, Metadata: p.metadata})
		}
		d.Members = append(d.Members, k)
	}
	slices.SortFunc(d.Members, func(a, b consumer.ClassicGroupMember) int { return strings.Compare(a.MemberID, b.MemberID) })
	return d
}

// dissolve drops a classic group that a managed group has replaced. Members with pending requests are told to rejoin.
func (c *Coordinator) dissolve(g *classic) {
	for _, m := range g.members {
		m.answerJoin(failedJoin(m.id, kerr.RebalanceInProgress.Code))
		m.answerSync(failedSync(kerr.RebalanceInProgress.Code))
		c.timers.stop(&m.session)
		c.members--
		c.metadataBytes -= m.bytes()
	}
	g.members = nil
	g.drop(c)
}

// downgrade converts a consumer-protocol group that has only classic members left into a classic group, in a single change.
func (c *Coordinator) downgrade(old *consumerGroup, o consumer.Outcome) *written {
	old.drop(c)
	d := o.Classic
	g := c.newGroup(old.ID())
	g.protocolType, g.protocol, g.generation, g.leader = consumer.ProtocolType, d.Protocol, d.Generation, d.Leader
	for i := range d.Members {
		k := &d.Members[i]
		m := &member{id: k.MemberID, instance: k.InstanceID, clientID: k.ClientID, host: k.ClientHost,
			rebalanceTimeout: k.RebalanceTimeout, sessionTimeout: k.SessionTimeout, assignment: k.Assignment}
		for _, p := range k.Protocols {
			m.protocols = append(m.protocols, protocol{p.Name, p.Metadata})
		}
		c.addMember(g, m)
		c.armSession(g, m, m.sessionTimeout)
	}
	c.transition(g, stable)
	g.subscribed = g.subscriptions()
	// If the group must rebalance, store it as if its next generation had started. It then also rebalances if it is reloaded
	// before this rebalance completes.
	begun := g.generation
	if d.Rebalance {
		begun++
	}
	c.emit(&g.written, Change{kind: kindConsumer, Group: g.id, steps: stepsOf(o.Changes), Classic: g.durable(), Generation: begun})
	if d.Rebalance {
		c.rebalance(g)
	}
	return &g.written
}

// joinConsumer answers a classic member's JoinGroup for a consumer-protocol group.
func (c *Coordinator) joinConsumer(g *consumerGroup, j *joining) {
	growth := usage{live: memberGrowth(g.sizes[j.req.MemberID], j.size())}
	if err := c.admit(applicant{j.req.Group, j.client}, false, growth); err != nil {
		j.refuse(err)
		return
	}
	resp, o, err := g.JoinGroup(c.rulesTime(), consumer.Client(j.client), j.req)
	if err != nil {
		failed := failedJoin(resp.MemberID, 0)
		failed.ErrorCode, _ = consumer.CodeOf(err)
		j.reply(failed)
		return
	}
	w := c.conclude(g, o, resp.MemberID)
	c.whenGroupApplied(w, func() { j.reply(resp) }, j.lost)
}

// syncConsumer answers a classic member's SyncGroup for a consumer-protocol group.
func (c *Coordinator) syncConsumer(g *consumerGroup, req *kmsg.SyncGroupRequest, reply Reply) {
	resp, err := g.SyncGroup(c.rulesTime(), req)
	c.arm(g)
	if err != nil {
		code, _ := consumer.CodeOf(err)
		reply(failedSync(code))
		return
	}
	c.whenGroupApplied(&g.written, func() { reply(resp) }, func() { reply(failedSync(kerr.NotCoordinator.Code)) })
}

// heartbeatConsumer answers a classic member's Heartbeat for a consumer-protocol group.
func (c *Coordinator) heartbeatConsumer(g *consumerGroup, req *kmsg.HeartbeatRequest, reply func(code int16)) {
	o, err := g.ClassicHeartbeat(c.rulesTime(), req.MemberID, req.InstanceID, req.Generation)
	code, _ := consumer.CodeOf(err)
	w := c.conclude(g, o, "")
	c.whenGroupApplied(w, func() { reply(code) }, func() { reply(kerr.NotCoordinator.Code) })
}

// leaveConsumer removes members from a consumer-protocol group at the request of a classic client or an administrator.
func (c *Coordinator) leaveConsumer(g *consumerGroup, req *kmsg.LeaveGroupRequest, reply Reply) {
	list := req.Members
	if req.Version < 3 {
		one := kmsg.NewLeaveGroupRequestMember()
		one.MemberID = req.MemberID
		list = []kmsg.LeaveGroupRequestMember{one}
	}
	r := kmsg.NewPtrLeaveGroupResponse()
	members, o := g.LeaveGroup(c.rulesTime(), list)
	if req.Version < 3 {
		r.ErrorCode = members[0].ErrorCode
	} else {
		r.Members = members
	}
	w := c.conclude(g, o, "")
	c.whenGroupApplied(w, func() { reply(r) }, func() {
		r.ErrorCode, r.Members = kerr.NotCoordinator.Code, nil
		reply(r)
	})
}
