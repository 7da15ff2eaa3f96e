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

// ProtocolType is the protocol type of share groups in ListGroups.
const ProtocolType = "share"

// The results of Phase, which are the group states that clients see.
const (
	PhaseEmpty  = "Empty"
	PhaseStable = "Stable"
)

// Config holds the broker and group settings that apply to one group.
type Config struct {
	SessionTimeout    time.Duration
	HeartbeatInterval time.Duration // Sent to the members.
	MembersMax        int
	FromLatest        bool // share.auto.offset.reset is latest
}

// Group is one share group: a State with its sessions.
type Group struct {
	// Config may be changed between operations. Running sessions keep the timeout that they started with.
	Config Config

	id          string
	topics      consumer.Topics
	state       State
	timers      reconcile.Timers
	topicsKnown bool    // Whether no topic has changed since the assignment was last checked.
	outcome     Outcome // The outcome of the current operation.

	connections map[string]uint64 // The connection of each member's last heartbeat, while it is open.
	absent      map[string]bool   // see Disconnected
}

// Outcome describes the effects of an operation other than its reply.
type Outcome struct {
	// Changes must be made durable atomically and in order.
	Changes []Change
	// Removed are the members that left or expired.
	Removed []string
	// Assigned lists the topics in the assignment, if it was recomputed.
	Assigned []consumer.Topic
}

// New creates a group from a State and takes ownership of it. Every member starts a new session.
func New(id string, config Config, topics consumer.Topics, state *State, now time.Time) *Group {
	g := &Group{Config: config, id: id, topics: topics, state: *state, connections: map[string]uint64{}, absent: map[string]bool{}}
	for member := range g.state.members {
		g.timers.Start(member, reconcile.Session, now.Add(config.SessionTimeout))
	}
	return g
}

// State returns the group's durable state, which is read-only.
func (g *Group) State() *State { return &g.state }

// MemberCount returns the number of members.
func (g *Group) MemberCount() int { return len(g.state.members) }

// IsEmpty reports whether the group has no member.
func (g *Group) IsEmpty() bool { return len(g.state.members) == 0 }

// Phase is the name of the group's state.
func (g *Group) Phase() string {
	if g.IsEmpty() {
		return PhaseEmpty
	}
	return PhaseStable
}

// TopicsChanged notifies the group that topics were created, deleted or given more partitions. The next heartbeat checks the
// subscriptions again.
func (g *Group) TopicsChanged() { g.topicsKnown = false }

// Deadline returns when Expire must next be called, or false if there are no sessions.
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

// assign divides all partitions of the subscribed topics among the given members.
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

// Describe returns the group for ShareGroupDescribe. The caller fills in the authorized operations.
func (g *Group) Describe() kmsg.ShareGroupDescribeResponseGroup {
	d := kmsg.NewShareGroupDescribeResponseGroup()
	d.GroupID, d.GroupState, d.Assignor = g.id, g.Phase(), assignor.NameSimple
	d.GroupEpoch, d.AssignmentEpoch = g.state.epoch, g.state.epoch
	for _, id := range g.state.MemberIDs() {
		m := g.state.members[id]
		out := kmsg.ShareGroupDescribeResponseGroupMember{
			MemberID: id, MemberEpoch: m.Epoch, ClientID: m.ClientID, ClientHost: m.ClientHost, SubscribedTopicNames: m.Topics,
		}
		if m.RackID != "" {
			out.RackID = new(m.RackID)
		}
		for _, topic := range consumer.SortedIDs(m.Assigned) {
			if t, ok := g.topics.TopicByID(topic); ok {
				assigned := kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition{
					TopicID: topic, Topic: t.Name, Partitions: m.Assigned[topic],
				}
				out.Assignment.TopicPartitions = append(out.Assignment.TopicPartitions, assigned)
			}
		}
		d.Members = append(d.Members, out)
	}
	return d
}
