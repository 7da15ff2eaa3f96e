package group

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// freshTimeout is how long a member is kept while its first JoinGroup is unanswered. Such a member has no ID to send heartbeats
// with, and if its connection breaks it comes back as a different member.
const freshTimeout = 5 * time.Minute

// joining is a JoinGroup request in progress.
type joining struct {
	req       *kmsg.JoinGroupRequest
	client    Client
	protocols []protocol
	reply     Reply
}

// Join answers a JoinGroup request once the next generation starts. The group takes ownership of the metadata in req.
func (c *Coordinator) Join(now Now, req *kmsg.JoinGroupRequest, client Client, reply Reply) {
	c.now = now
	reply = once(reply)
	j := &joining{req: req, client: client, reply: reply}
	defer c.contain(req.Group, j.lost)
	session := time.Duration(req.SessionTimeoutMillis) * time.Millisecond
	g, mixed, old := c.classic(req.Group), c.consumer(req.Group), c.group(req.Group)
	switch {
	case req.Group == "":
		j.refuse(kerr.InvalidGroupID)
		return
	case session < c.o.SessionTimeoutMin || session > c.o.SessionTimeoutMax:
		j.refuse(kerr.InvalidSessionTimeout)
		return
	case c.isAside(req.Group) && req.MemberID == "":
		j.refuse(kerr.CoordinatorNotAvailable)
		return
	case mixed != nil && !mixed.IsEmpty():
		c.joinConsumer(mixed, j)
		return
	case g == nil && mixed == nil && old != nil && !old.yields():
		j.refuse(kerr.InconsistentGroupProtocol)
		return
	case g == nil && req.MemberID != "":
		j.refuse(kerr.UnknownMemberID)
		return
	case !c.admits(g, j):
		c.metrics.Refused++
		j.refuse(kerr.GroupMaxSizeReached)
		return
	case c.makeRoom(applicant{req.Group, client}, g.growth(j)) != nil:
		j.refuse(kerr.GroupMaxSizeReached)
		return
	case g == nil && old != nil && (req.ProtocolType == "" || len(req.Protocols) == 0):
		j.refuse(kerr.InconsistentGroupProtocol)
		return
	}
	if g == nil && old != nil {
		c.vacate(old)
	}
	if g == nil {
		g = c.newGroup(req.Group)
	}
	for _, p := range req.Protocols {
		j.protocols = append(j.protocols, protocol{p.Name, p.Metadata})
	}
	if !g.supports(req.ProtocolType, j.protocols) {
		j.refuse(kerr.InconsistentGroupProtocol)
		c.forgetUnused(g)
		return
	}
	if req.MemberID == "" {
		c.joinNew(g, j)
	} else {
		c.joinKnown(g, j)
	}
}

// forgetUnused drops a group that was created only by a request that was then refused.
func (c *Coordinator) forgetUnused(g *classic) {
	if g.generation == 0 && len(g.members) == 0 && len(g.pending) == 0 && g.state == empty && g.changed == 0 && !c.store.has(g.id) {
		g.drop(c)
	}
}

// size returns the bytes of IDs and metadata that the joining member sends.
func (j *joining) size() int {
	size := len(j.req.MemberID) + len(text(j.req.InstanceID)) + len(j.client.ID)
	for i := range j.req.Protocols {
		size += len(j.req.Protocols[i].Name) + len(j.req.Protocols[i].Metadata)
	}
	return size
}

// admits reports whether the limits allow the member to join g, which may be nil.
func (c *Coordinator) admits(g *classic, j *joining) bool {
	size := j.size()
	if c.metadataBytes+size > metadataBytesMax || g.metadataBytesWithout(j.req.MemberID)+size > recordBytesMax {
		return false
	}
	if g != nil && g.byID[j.req.MemberID] != nil {
		return g.state != preparing || g.byID[j.req.MemberID].join != nil || g.joining() < c.o.MembersMax
	}
	if g == nil {
		return true
	}
	waits := g.pending[j.req.MemberID] != nil // A pending member ID is counted already.
	return waits || len(g.pending) < c.o.MembersMax && (g.state == empty || len(g.members) < c.o.MembersMax)
}

// growth returns what the joining member adds to g, which may be nil.
func (g *classic) growth(j *joining) (u usage) {
	had := 0
	if g != nil {
		if m := cmp.Or(g.byID[j.req.MemberID], g.byInstance[text(j.req.InstanceID)]); m != nil {
			had = m.bytes() - len(m.assignment)
		}
	}
	if len(j.req.ProtocolType) > shortMetadataMax && (g == nil || g.protocolType != j.req.ProtocolType) {
		u.kept = len(j.req.ProtocolType) // It outlasts the members.
	}
	u.live = memberGrowth(had, j.size())
	return u
}

// metadataBytesWithout returns the bytes of IDs and metadata that all members but one add to the group's durable state.
func (g *classic) metadataBytesWithout(but string) int {
	if g == nil {
		return 0
	}
	n := 0
	for _, m := range g.members {
		if m.id != but {
			n += m.bytes() - len(m.assignment)
		}
	}
	return n
}

func (j *joining) refuse(err error) { j.reply(failedJoin(j.req.MemberID, code(err))) }

func failedJoin(id string, code int16) *kmsg.JoinGroupResponse {
	r := kmsg.NewPtrJoinGroupResponse()
	r.ErrorCode, r.MemberID, r.Generation = code, id, -1
	return r
}

func (c *Coordinator) joinNew(g *classic, j *joining) {
	req := j.req
	if req.InstanceID != nil {
		id := *req.InstanceID + "-" + c.o.NewID()
		if old := g.byInstance[*req.InstanceID]; old != nil {
			c.replaceStatic(g, old, id, j)
		} else {
			c.join(g, id, j)
		}
		return
	}
	id := j.client.ID + "-" + c.o.NewID()
	if req.Version < 4 {
		c.join(g, id, j)
		return
	}
	e := &timer{}
	g.pending[id] = e
	c.members++
	c.metadataBytes += len(g.id) + len(id)
	c.schedule(g.id, e, c.now.Monotonic+time.Duration(req.SessionTimeoutMillis)*time.Millisecond, func() {
		c.dropPending(g, id)
		c.completeWhenAllJoined(g)
		c.forgetUnused(g)
	})
	j.reply(failedJoin(id, kerr.MemberIDRequired.Code))
}

func (c *Coordinator) joinKnown(g *classic, j *joining) {
	req := j.req
	if g.pending[req.MemberID] != nil && req.InstanceID == nil {
		c.dropPending(g, req.MemberID)
		c.join(g, req.MemberID, j)
		return
	}
	m, err := g.validate(req.MemberID, req.InstanceID)
	if err != nil {
		j.refuse(err)
		return
	}
	switch {
	case g.state == preparing,
		g.state == completing && !m.matches(j.protocols),
		g.state == stable && (g.leader == m.id || !m.matches(j.protocols)):
		c.rejoin(g, m, j)
	case g.state == completing || g.state == stable:
		// The member missed its response, so send the same one again.
		c.armSession(g, m, m.sessionTimeout)
		r := g.joined(m)
		c.whenGroupApplied(&g.written, func() { j.reply(r) }, j.lost)
	default:
		j.refuse(kerr.UnknownMemberID)
	}
}

func (j *joining) lost() { j.refuse(kerr.NotCoordinator) }

// join adds a member.
func (c *Coordinator) join(g *classic, id string, j *joining) {
	m := &member{id: id, clientID: j.client.ID, host: j.client.Host, fresh: true, protocols: j.protocols}
	if j.req.InstanceID != nil {
		m.instance = *j.req.InstanceID
	}
	m.adopt(j)
	if g.state == preparing && g.generation == 0 {
		g.added = true
	}
	if len(g.members) == 0 {
		g.protocolType = j.req.ProtocolType
	}
	c.addMember(g, m)
	c.armSession(g, m, freshTimeout)
	c.rebalance(g)
}

// adopt copies the timeouts of a JoinGroup into m and makes it m's pending request. It does not set the protocols.
func (m *member) adopt(j *joining) {
	m.sessionTimeout = time.Duration(j.req.SessionTimeoutMillis) * time.Millisecond
	m.rebalanceTimeout = time.Duration(j.req.RebalanceTimeoutMillis) * time.Millisecond
	if j.req.Version < 1 {
		m.rebalanceTimeout = m.sessionTimeout
	}
	m.answerJoin(failedJoin(m.id, kerr.RebalanceInProgress.Code)) // Fail an earlier request that the client abandoned.
	m.join = j.reply
}

// rejoin handles a JoinGroup of an existing member that requires a rebalance.
func (c *Coordinator) rejoin(g *classic, m *member, j *joining) {
	c.setProtocols(m, j.protocols)
	m.adopt(j)
	c.rebalance(g)
}

func (c *Coordinator) setProtocols(m *member, list []protocol) {
	c.metadataBytes -= m.bytes()
	m.protocols = list
	c.metadataBytes += m.bytes()
}

// replaceStatic lets a static member that rejoined without its member ID take over its previous membership (KIP-345).
func (c *Coordinator) replaceStatic(g *classic, old *member, id string, j *joining) {
	leader := g.leader
	old.answerJoin(failedJoin(old.id, kerr.FencedInstanceID.Code))
	old.answerSync(failedSync(kerr.FencedInstanceID.Code))
	delete(g.byID, old.id)
	if g.unsynced[old.id] {
		delete(g.unsynced, old.id)
		g.unsynced[id] = true
	}
	if g.leader == old.id {
		g.leader = id
	}
	subscription := old.metadata(g.protocol)
	c.metadataBytes += len(id) + len(j.client.ID) - len(old.id) - len(old.clientID)
	old.id, old.clientID, old.host = id, j.client.ID, j.client.Host
	g.byID[id] = old
	c.setProtocols(old, j.protocols)
	old.adopt(j)
	c.armSession(g, old, old.sessionTimeout)
	if g.state != stable || g.choose() != g.protocol {
		c.rebalance(g)
		return
	}
	// The other members are unaffected, so there is no rebalance. Before v9 Kafka names the old member ID as the leader, so
	// that a returning leader does not compute an assignment.
	c.keepMember(g, old)
	if !bytes.Equal(subscription, old.metadata(g.protocol)) {
		g.subscribed = g.subscriptions()
	}
	r := g.joined(old)
	if r.LeaderID == id && j.req.Version < 9 {
		r.LeaderID, r.Members = leader, nil
	}
	r.SkipAssignment = r.LeaderID == id && j.req.Version >= 9
	reply := old.join
	old.join = nil
	c.whenGroupApplied(&g.written, func() { reply(r) }, func() { reply(failedJoin(id, kerr.NotCoordinator.Code)) })
}

// rebalance starts a rebalance. If one is in progress and all members have joined, it completes the join phase instead.
func (c *Coordinator) rebalance(g *classic) {
	if g.state == preparing {
		c.completeWhenAllJoined(g)
		return
	}
	c.metrics.Rebalances++
	if g.state == completing {
		for _, m := range g.members {
			c.setAssignment(m, nil)
			if m.sync != nil {
				m.answerSync(failedSync(kerr.RebalanceInProgress.Code))
				c.armSession(g, m, m.sessionTimeout)
			}
		}
	}
	c.timers.stop(&g.syncs)
	clear(g.unsynced)
	initial := g.state == empty
	c.transition(g, preparing)
	if initial {
		g.added = false
		c.delayInitial(g, c.o.InitialDelay, max(g.rebalanceTimeout()-c.o.InitialDelay, 0))
		return
	}
	c.schedule(g.id, &g.rebalance, c.now.Monotonic+g.rebalanceTimeout(), func() { c.completeJoin(g) })
	c.completeWhenAllJoined(g)
}

// delayInitial delays the first generation so that more members can join. The delay is extended while members keep arriving, up
// to the rebalance timeout (KIP-134).
func (c *Coordinator) delayInitial(g *classic, delay, left time.Duration) {
	c.schedule(g.id, &g.rebalance, c.now.Monotonic+delay, func() {
		if g.added && left > 0 {
			g.added = false
			c.delayInitial(g, min(c.o.InitialDelay, left), max(left-delay, 0))
			return
		}
		c.completeJoin(g)
	})
}

// completeWhenAllJoined ends the join phase early if all members have joined, except for the first generation.
func (c *Coordinator) completeWhenAllJoined(g *classic) {
	if g.state == preparing && g.generation != 0 && g.complete() {
		c.completeJoin(g)
	}
}

// completeJoin starts the generation with the members that have joined. The others are removed unless they are static.
func (c *Coordinator) completeJoin(g *classic) {
	c.timers.stop(&g.rebalance)
	for _, m := range slices.Clone(g.members) {
		if m.join == nil && m.instance == "" {
			c.dropMember(g, m)
		}
	}
	if len(g.members) > 0 && !g.elect() {
		// Only static members are left and none of them has joined. Wait until they join or their sessions expire.
		c.schedule(g.id, &g.rebalance, c.now.Monotonic+g.rebalanceTimeout(), func() { c.completeJoin(g) })
		return
	}
	g.generation++
	clear(g.unsynced)
	if len(g.members) == 0 {
		c.emptied(g)
		return
	}
	g.protocol = g.choose()
	g.subscribed = g.subscriptions()
	c.transition(g, completing)
	c.emit(&g.written, Change{kind: kindPutGeneration, Group: g.id, Generation: g.generation})
	for _, m := range g.members {
		g.unsynced[m.id] = true
	}
	for _, m := range g.members {
		m.fresh = false
		c.armSession(g, m, m.sessionTimeout)
		if m.join == nil {
			continue
		}
		reply, r, id := m.join, g.joined(m), m.id
		m.join = nil
		c.whenGroupApplied(&g.written, func() { reply(r) }, func() { reply(failedJoin(id, kerr.NotCoordinator.Code)) })
	}
	generation := g.generation
	c.schedule(g.id, &g.syncs, c.now.Monotonic+g.rebalanceTimeout(), func() { c.expireSyncs(g, generation) })
}

// emptied ends the generation of a group whose last member is gone.
func (c *Coordinator) emptied(g *classic) {
	g.protocol, g.leader, g.subscribed = "", "", nil
	c.transition(g, empty)
	c.keep(g)
}

// elect makes sure that the leader is a member that has joined. It returns false if none has.
func (g *classic) elect() bool {
	if m := g.byID[g.leader]; m != nil && m.join != nil {
		return true
	}
	for _, m := range g.members {
		if m.join != nil {
			g.leader = m.id
			return true
		}
	}
	return false
}

// joined returns m's JoinGroup response. The leader's response also lists the members.
func (g *classic) joined(m *member) *kmsg.JoinGroupResponse {
	r := kmsg.NewPtrJoinGroupResponse()
	r.Generation, r.LeaderID, r.MemberID = g.generation, g.leader, m.id
	r.ProtocolType, r.Protocol = kmsg.StringPtr(g.protocolType), kmsg.StringPtr(g.protocol)
	if g.leader != m.id {
		return r
	}
	for _, o := range g.members {
		jm := kmsg.NewJoinGroupResponseMember()
		jm.MemberID, jm.ProtocolMetadata = o.id, o.metadata(g.protocol)
		if o.instance != "" {
			jm.InstanceID = kmsg.StringPtr(o.instance)
		}
		r.Members = append(r.Members, jm)
	}
	return r
}
