package group

import (
	"bytes"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/group/consumer"
)

// state is the phase of a classic group's rebalance cycle.
type state uint8

const (
	empty state = iota
	preparing
	completing
	stable
	stateCount
)

// String returns the name on the wire.
func (s state) String() string {
	return [...]string{"Empty", "PreparingRebalance", "CompletingRebalance", "Stable"}[s]
}

// classic is a group of the classic protocol.
type classic struct {
	id           string
	state        state
	stateSince   int64 // Unix milliseconds
	generation   int32
	protocolType string
	protocol     string // The protocol chosen for the current generation.
	leader       string // The leader's member ID, or empty.
	members      []*member
	byID         map[string]*member
	byInstance   map[string]*member
	pending      map[string]*timer // Member IDs that were handed out but have not joined yet (KIP-394).
	unsynced     map[string]bool   // Members of the generation that have not sent SyncGroup yet.
	added        bool              // Whether a member joined during the initial rebalance delay.
	rebalance    timer             // Ends the join phase or the initial delay.
	syncs        timer             // Ends the wait for SyncGroup requests.
	subscribed   map[string]bool   // The topics that the members subscribe to, or nil if unknown.
	written
}

// member is a member of a classic group.
type member struct {
	id, instance, clientID, host string
	rebalanceTimeout             time.Duration
	sessionTimeout               time.Duration
	protocols                    []protocol
	assignment                   []byte
	fresh                        bool  // Whether its first JoinGroup is still unanswered.
	join                         Reply // Answers its pending JoinGroup, or is nil.
	sync                         Reply // Answers its pending SyncGroup, or is nil.
	session                      timer
}

// protocol is an assignment protocol that a member supports, with the metadata that the member sends to the group leader.
type protocol struct {
	name     string
	metadata []byte
}

func (c *Coordinator) newGroup(id string) *classic {
	g := &classic{id: id, byID: make(map[string]*member), byInstance: make(map[string]*member),
		pending: make(map[string]*timer), unsynced: make(map[string]bool), stateSince: c.now.Unix, written: written{group: id}}
	c.groups[id] = g
	c.touch(id, 0)
	return g
}

// loadGroup restores a group as of its last completed assignment. Every member starts a new session.
func (c *Coordinator) loadGroup(g *classic, kept *Classic) {
	g.protocolType, g.protocol = kept.ProtocolType, kept.Protocol
	g.generation, g.leader, g.stateSince = kept.Generation, kept.Leader, kept.Changed
	for i := range kept.Members {
		k := &kept.Members[i]
		m := &member{id: k.ID, instance: k.InstanceID, clientID: k.ClientID, host: k.Host,
			rebalanceTimeout: time.Duration(k.RebalanceTimeout) * time.Millisecond,
			sessionTimeout:   time.Duration(k.SessionTimeout) * time.Millisecond,
			protocols:        []protocol{{kept.Protocol, k.Metadata}}, assignment: k.Assignment}
		c.addMember(g, m)
		c.armSession(g, m, m.sessionTimeout)
	}
	g.leader = kept.Leader
	if len(g.members) > 0 {
		g.state = stable
	}
	g.subscribed = g.subscriptions()
}

// resume advances a loaded group to the newest generation that had started. If that generation never got its assignment, the
// members must rejoin, because the assignments that they hold belong to an older one.
func (c *Coordinator) resume(g *classic, generation int32) {
	if generation <= g.generation {
		return
	}
	g.generation = generation
	if g.state == stable {
		c.transition(g, preparing)
		c.schedule(g.id, &g.rebalance, c.now.Monotonic+g.rebalanceTimeout(), func() { c.completeJoin(g) })
	}
}

func (c *Coordinator) transition(g *classic, to state) {
	g.state, g.stateSince = to, c.now.Unix
}

// addMember adds m to g. The first member becomes the leader.
func (c *Coordinator) addMember(g *classic, m *member) {
	if len(g.members) == 0 && g.leader == "" {
		g.leader = m.id
	}
	g.members = append(g.members, m)
	g.byID[m.id] = m
	if m.instance != "" {
		g.byInstance[m.instance] = m
	}
	c.members++
	c.metadataBytes += m.bytes()
}

// dropMember removes m from g and fails its pending JoinGroup and SyncGroup requests.
func (c *Coordinator) dropMember(g *classic, m *member) {
	m.answerJoin(failedJoin(m.id, kerr.UnknownMemberID.Code))
	m.answerSync(failedSync(kerr.UnknownMemberID.Code))
	c.timers.stop(&m.session)
	g.members = slices.DeleteFunc(g.members, func(o *member) bool { return o == m })
	delete(g.byID, m.id)
	if m.instance != "" && g.byInstance[m.instance] == m {
		delete(g.byInstance, m.instance)
	}
	delete(g.unsynced, m.id)
	if g.leader == m.id {
		g.leader = ""
		if len(g.members) > 0 {
			g.leader = g.members[0].id
		}
	}
	c.members--
	c.metadataBytes -= m.bytes()
}

func (c *Coordinator) classic(id string) *classic { return groupAs[*classic](c, id) }

// IsEmpty implements anyGroup.
func (g *classic) IsEmpty() bool { return g.state == empty }

func (g *classic) yields() bool { return len(g.members) == 0 }

func (g *classic) idle(*Coordinator) bool { return g.state == empty && len(g.pending) == 0 }

func (g *classic) expendable(c *Coordinator) bool { return g.idle(c) }

func (g *classic) usage() (members, bytes int) {
	for _, m := range g.members {
		bytes += m.bytes()
	}
	for id := range g.pending {
		bytes += len(g.id) + len(id)
	}
	return len(g.members) + len(g.pending), bytes
}

// Classic groups ignore topic and config changes: their members watch the topics themselves and choose their own timeouts.
func (g *classic) topicsChanged(*Coordinator)  {}
func (g *classic) configsChanged(*Coordinator) {}

func (g *classic) drop(c *Coordinator) {
	for id := range g.pending {
		c.dropPending(g, id)
	}
	c.timers.stop(&g.rebalance)
	c.timers.stop(&g.syncs)
	delete(c.groups, g.id)
}

func (c *Coordinator) dropPending(g *classic, id string) {
	c.timers.stop(g.pending[id])
	delete(g.pending, id)
	c.members--
	c.metadataBytes -= len(g.id) + len(id)
	c.touch(g.id, 0)
}

func (m *member) bytes() int {
	n := len(m.id) + len(m.instance) + len(m.clientID) + len(m.assignment)
	for i := range m.protocols {
		n += len(m.protocols[i].name) + len(m.protocols[i].metadata)
	}
	return n
}

// metadata returns m's metadata for the named protocol, or nil.
func (m *member) metadata(name string) []byte {
	for i := range m.protocols {
		if m.protocols[i].name == name {
			return m.protocols[i].metadata
		}
	}
	return nil
}

// matches reports whether m supports exactly these protocols, with the same metadata.
func (m *member) matches(list []protocol) bool {
	return slices.EqualFunc(m.protocols, list, func(a, b protocol) bool {
		return a.name == b.name && bytes.Equal(a.metadata, b.metadata)
	})
}

func (m *member) answerJoin(r *kmsg.JoinGroupResponse) {
	if m.join != nil {
		reply := m.join
		m.join = nil
		reply(r)
	}
}

func (m *member) answerSync(r *kmsg.SyncGroupResponse) {
	if m.sync != nil {
		reply := m.sync
		m.sync = nil
		reply(r)
	}
}

// refuseWaiting answers all waiting joins and syncs with NOT_COORDINATOR.
func (g *classic) refuseWaiting() {
	for _, m := range g.members {
		m.answerJoin(failedJoin(m.id, kerr.NotCoordinator.Code))
		m.answerSync(failedSync(kerr.NotCoordinator.Code))
	}
}

// supports reports whether a member with these protocols may join g.
func (g *classic) supports(protocolType string, list []protocol) bool {
	if g.state == empty || len(g.members) == 0 {
		return protocolType != "" && len(list) > 0
	}
	return protocolType == g.protocolType && slices.ContainsFunc(list, func(p protocol) bool { return g.allSupport(p.name) })
}

func (g *classic) allSupport(name string) bool {
	return !slices.ContainsFunc(g.members, func(m *member) bool {
		return !slices.ContainsFunc(m.protocols, func(p protocol) bool { return p.name == name })
	})
}

// choose returns the protocol that most members prefer among those that all support. Ties go to the first by name.
func (g *classic) choose() string {
	supporters, votes := map[string]int{}, map[string]int{}
	for i, m := range g.members {
		for _, p := range m.protocols {
			if supporters[p.name] == i { // All earlier members support it, and m is not counted yet.
				supporters[p.name]++
			}
		}
	}
	for _, m := range g.members {
		for _, p := range m.protocols {
			if supporters[p.name] == len(g.members) {
				votes[p.name]++
				break
			}
		}
	}
	best := ""
	for name, n := range votes {
		if n > votes[best] || n == votes[best] && name < best {
			best = name
		}
	}
	return best
}

// joining counts the members with a pending JoinGroup.
func (g *classic) joining() int {
	n := 0
	for _, m := range g.members {
		if m.join != nil {
			n++
		}
	}
	return n
}

// complete reports whether every member has joined and no member ID is still pending.
func (g *classic) complete() bool { return len(g.pending) == 0 && g.joining() == len(g.members) }

// rebalanceTimeout returns the longest rebalance timeout of any member.
func (g *classic) rebalanceTimeout() time.Duration {
	var most time.Duration
	for _, m := range g.members {
		most = max(most, m.rebalanceTimeout)
	}
	return most
}

// validate returns the member that a request names, or the protocol error. Static members are found by instance ID (KIP-345).
func (g *classic) validate(id string, instance *string) (*member, error) {
	if instance != nil {
		m := g.byInstance[*instance]
		switch {
		case m == nil:
			return nil, kerr.UnknownMemberID
		case m.id != id:
			return nil, kerr.FencedInstanceID
		}
		return m, nil
	}
	if m := g.byID[id]; m != nil {
		return m, nil
	}
	return nil, kerr.UnknownMemberID
}

// subscriptions returns the topics that the members of a consumer group subscribe to, or nil if that cannot be determined.
// Member metadata is otherwise opaque to the broker. It is parsed here only so that the offsets of unsubscribed topics can
// expire.
func (g *classic) subscriptions() map[string]bool {
	if g.protocolType != "consumer" || g.protocol == "" {
		return nil
	}
	topics := make(map[string]bool)
	for _, m := range g.members {
		subscribed, ok := consumer.SubscribedTopics(m.metadata(g.protocol))
		if !ok {
			return nil
		}
		for _, t := range subscribed {
			topics[t] = true
		}
	}
	return topics
}

// keep emits the durable state of g.
func (c *Coordinator) keep(g *classic) {
	c.emit(&g.written, Change{kind: kindPutClassic, Group: g.id, Classic: g.durable()})
}

// keepMember emits a static member of a stable group that has restarted. The store has the rest of the group, in the same order.
func (c *Coordinator) keepMember(g *classic, m *member) {
	position := int32(slices.Index(g.members, m))
	c.emit(&g.written, Change{kind: kindReplaceMember, Group: g.id, Position: position, Member: new(m.durable(g.protocol))})
}

// durable returns the part of g that is stored.
func (g *classic) durable() *Classic {
	k := &Classic{ProtocolType: g.protocolType, Protocol: g.protocol, Generation: g.generation, Leader: g.leader, Changed: g.stateSince}
	for _, m := range g.members {
		k.Members = append(k.Members, m.durable(g.protocol))
	}
	return k
}

func (m *member) durable(protocol string) ClassicMember {
	return ClassicMember{ID: m.id, InstanceID: m.instance, ClientID: m.clientID, Host: m.host,
		RebalanceTimeout: int32(m.rebalanceTimeout / time.Millisecond), SessionTimeout: int32(m.sessionTimeout / time.Millisecond),
		Metadata: m.metadata(protocol), Assignment: m.assignment}
}
