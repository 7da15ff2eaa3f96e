package share

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/group/assignor"
	"millrace/kafka/group/consumer"
	"millrace/kafka/group/reconcile"
)

// ProtocolType is that of share groups in ListGroups.
const ProtocolType = "share"

// What Phase returns: the states as clients see them.
const (
	PhaseEmpty  = "Empty"
	PhaseStable = "Stable"
)

// Config is what the settings of broker and group say about one group.
type Config struct {
	SessionTimeout    time.Duration
	HeartbeatInterval time.Duration // told to the members
	MembersMax        int
	FromLatest        bool // share.auto.offset.reset is latest
}

// Group is one share group: a State with its sessions.
type Group struct {
	// Config holds from the next operation on: running sessions keep the timeout they started with.
	Config Config

	id          string
	topics      consumer.Topics
	state       State
	timers      reconcile.Timers
	topicsKnown bool    // no topic came, went or grew since the assignment was compared with them
	outcome     Outcome // of the operation under way

	connections map[string]uint64 // by member: that of its last heartbeat, while it is open
	absent      map[string]bool   // see Disconnected
}

// Outcome is what an operation did beside its reply.
type Outcome struct {
	// Changes are to be made durable, in order and together.
	Changes []Change
	// Removed are the members that left or expired.
	Removed []string
	// Assigned are the topics of the assignment, if that was computed anew.
	Assigned []consumer.Topic
}

// New makes a group of a State, which it takes over. Every member has a new session from now on.
func New(id string, config Config, topics consumer.Topics, state *State, now time.Time) *Group {
	g := &Group{Config: config, id: id, topics: topics, state: *state, connections: map[string]uint64{}, absent: map[string]bool{}}
	for member := range g.state.members {
		g.timers.Start(member, reconcile.Session, now.Add(config.SessionTimeout))
	}
	return g
}

// State is the group's durable side, to read.
func (g *Group) State() *State { return &g.state }

// MemberCount returns the number of members.
func (g *Group) MemberCount() int { return len(g.state.members) }

// IsEmpty says whether the group has no member.
func (g *Group) IsEmpty() bool { return len(g.state.members) == 0 }

// Phase is the name of the group's state.
func (g *Group) Phase() string {
	if g.IsEmpty() {
		return PhaseEmpty
	}
	return PhaseStable
}

// TopicsChanged tells that topics came, went or grew. The next heartbeat looks at the subscriptions again.
func (g *Group) TopicsChanged() { g.topicsKnown = false }

// Deadline is when Expire must be called at the latest; false: no session runs.
func (g *Group) Deadline() (time.Time, bool) { return g.timers.Deadline() }

// Expire removes the members whose session has ended.
func (g *Group) Expire(now time.Time) Outcome {
	late := g.timers.Due(now)
	slices.Sort(late)
	return g.remove(late...)
}

func (g *Group) remove(members ...string) Outcome {
	for _, id := range members {
		g.emit(DeleteMember{id})
		g.timers.Forget(id)
		delete(g.connections, id)
		delete(g.absent, id)
	}
	g.outcome.Removed = members
	if len(members) > 0 {
		g.rebalance(true)
	}
	return g.finish()
}

// rebalance begins an epoch with a new assignment, if the members or their topics have changed.
func (g *Group) rebalance(membersChanged bool) {
	if !membersChanged && g.topicsKnown {
		return
	}
	g.topicsKnown = true
	var topics []consumer.Topic
	var sizes []assignor.Topic
	hash := uint64(0)
	for _, name := range slices.Sorted(maps.Keys(g.state.Subscribed())) {
		if t, ok := g.topics.Topic(name); ok {
			topics, sizes, hash = append(topics, t), append(sizes, assignor.Topic{ID: t.ID, Partitions: t.Partitions}), hash+t.Hash()
		}
	}
	if !membersChanged && hash == g.state.topicsHash {
		return
	}
	g.emit(GroupEpoch{g.state.epoch + 1, hash})
	g.outcome.Assigned = topics
	all := g.state.MemberIDs()
	assignments := g.assign(all, sizes)
	if len(g.absent) > 0 {
		present := slices.DeleteFunc(slices.Clone(all), func(id string) bool { return g.absent[id] })
		maps.Copy(assignments, g.assign(present, sizes))
	}
	for _, id := range all {
		if !maps.EqualFunc(assignments[id], g.state.members[id].Assigned, slices.Equal) {
			g.emit(Assign{id, assignments[id]})
		}
	}
}

// assign divides all partitions of their topics among some members.
func (g *Group) assign(ids []string, sizes []assignor.Topic) map[string]assignor.Assignment {
	var members []assignor.Member
	for _, id := range ids {
		m := assignor.Member{ID: id, Previous: g.state.members[id].Assigned}
		for _, name := range g.state.members[id].Topics {
			if t, ok := g.topics.Topic(name); ok {
				m.Topics = append(m.Topics, t.ID)
			}
		}
		members = append(members, m)
	}
	assignments := make(map[string]assignor.Assignment, len(ids))
	for i, a := range assignor.Simple(members, sizes) {
		assignments[ids[i]] = a
	}
	return assignments
}

// emit applies a change and adds it to those of the operation.
func (g *Group) emit(c Change) {
	if err := g.state.Apply(c); err != nil {
		panic(fmt.Sprintf("share: group %q: %v", g.id, err))
	}
	g.outcome.Changes = append(g.outcome.Changes, c)
}

func (g *Group) finish() (o Outcome) {
	o, g.outcome = g.outcome, Outcome{}
	return o
}

// Describe returns the group as ShareGroupDescribe shows it. Authorized operations are the caller's.
func (g *Group) Describe() kmsg.ShareGroupDescribeResponseGroup {
	d := kmsg.NewShareGroupDescribeResponseGroup()
	d.GroupID, d.GroupState, d.GroupEpoch, d.AssignmentEpoch, d.Assignor = g.id, g.Phase(), g.state.epoch, g.state.epoch, assignor.NameSimple
	for _, id := range g.state.MemberIDs() {
		m := g.state.members[id]
		out := kmsg.ShareGroupDescribeResponseGroupMember{MemberID: id, MemberEpoch: m.Epoch, ClientID: m.ClientID, ClientHost: m.ClientHost,
			SubscribedTopicNames: m.Topics}
		if m.RackID != "" {
			out.RackID = new(m.RackID)
		}
		for _, topic := range consumer.SortedIDs(m.Assigned) {
			if t, ok := g.topics.TopicByID(topic); ok {
				out.Assignment.TopicPartitions = append(out.Assignment.TopicPartitions,
					kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition{TopicID: topic, Topic: t.Name, Partitions: m.Assigned[topic]})
			}
		}
		d.Members = append(d.Members, out)
	}
	return d
}
