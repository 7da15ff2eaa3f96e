package group

import (
	"bytes"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
	"millrace/kafka/group/consumer"
	"millrace/kafka/group/progress"
	"millrace/kafka/group/reconcile"
)

// WithMembers returns the ids of the groups that have members, in no order. ok is false while some have yet to be loaded.
func (c *Coordinator) WithMembers() (ids []string, ok bool) {
	ids = make([]string, 0, len(c.groups))
	for id, g := range c.groups {
		if !g.yields() {
			ids = append(ids, id)
		}
	}
	return ids, len(c.unloaded) == 0
}

// Membership returns who has which partition in a group, or nil if it has no members. It returns last, which is an earlier result
// or nil, if that still holds.
func (c *Coordinator) Membership(id string, last *progress.Membership) *progress.Membership {
	defer c.contain(id, nil)
	g := c.groups[id]
	if g == nil || g.yields() {
		return nil
	}

	s := g.summary()
	next := progress.Membership{Rebalancing: s.State != consumer.PhaseStable, AllRejoin: s.Type == typeClassic}
	var awaited func(member string) bool
	switch g := g.(type) {
	case *classic:
		next.Epoch, awaited = g.generation, g.awaits
		next.Subscribed = c.subscriptionsOf(g)
	case *consumerGroup:
		next.Epoch = g.State().Epoch()
		awaited = func(id string) bool {
			m, _ := g.State().Member(id)
			return m.State == reconcile.Unrevoked || m.Epoch != g.State().TargetEpoch()
		}
	case *streamsGroup:
		next.Epoch, awaited = g.State().Epoch(), g.State().Lags
	default:
		next.Rebalancing = false // The members of a share group do not wait for each other.
	}

	// A static member that restarts has a new id in the same epoch.
	isGone := func(m progress.Member) bool { return !hasMember(g, m.ID) }
	steady := last != nil && !last.Rebalancing && !next.Rebalancing && last.Epoch == next.Epoch &&
		slices.Equal(last.Subscribed, next.Subscribed)
	if steady && len(last.Members) == s.Members && !slices.ContainsFunc(last.Members, isGone) {
		return last
	}

	next.Members = make([]progress.Member, 0, s.Members)
	for i, m := range holders(g) {
		next.Members = append(next.Members, progress.Member{
			ID: m.ID, ClientID: m.ClientID, Host: m.Host, Awaited: next.Rebalancing && awaited(m.ID),
		})
		for _, a := range m.Assigned {
			topic, _ := c.o.Topics.Topic(a.Topic)
			for _, p := range a.Partitions {
				if 0 <= p && p < topic.Partitions && s.Type != TypeShare { // The leader of a classic group may assign anything.
					id := model.ShardID{Topic: topic.ID, Partition: p}
					next.Assigned = append(next.Assigned, progress.Assignment{ID: id, Member: int32(i)})
				}
			}
		}
	}
	next.SortAssigned()
	return new(next)
}

// subscriptionsOf returns the existing topics that the members subscribe to, in the order of their ids.
func (c *Coordinator) subscriptionsOf(g *classic) (list []progress.Subscription) {
	for name := range g.subscribed {
		if topic, exists := c.o.Topics.Topic(name); exists {
			list = append(list, progress.Subscription{ID: topic.ID, Partitions: topic.Partitions})
		}
	}
	slices.SortFunc(list, func(a, b progress.Subscription) int { return bytes.Compare(a.ID[:], b.ID[:]) })
	return list
}

func hasMember(g anyGroup, id string) (ok bool) {
	if m, isManaged := g.(anyManaged); isManaged {
		_, ok = m.base().sizes[id]
		return ok
	}
	return g.(*classic).byID[id] != nil
}

// holders is like memberViews, but the members of a classic group keep their last assignment through a rebalance.
func holders(g anyGroup) []Member {
	list := g.memberViews()
	if g, ok := g.(*classic); ok && g.state != stable {
		for i, m := range g.members {
			list[i].Assigned = m.assigned()
		}
	}
	return list
}

// assigned returns a member's partitions. Assignments are opaque to the broker, so one may fail to parse.
func (m *member) assigned() (list []Assigned) {
	var assigned kmsg.ConsumerMemberAssignment
	if assigned.ReadFrom(m.assignment) == nil {
		for _, t := range assigned.Topics {
			list = append(list, Assigned{t.Topic, t.Partitions})
		}
	}
	return list
}

// awaits reports whether a rebalance waits for a member: for its JoinGroup, or for the leader's assignment.
func (g *classic) awaits(id string) bool {
	if g.state == preparing {
		return g.byID[id].join == nil
	}
	return id == g.leader
}

// Observe sets the epoch and the commits of an observation, whose memory it reuses. It reports whether the store has the group.
func (s *Store) Observe(o *progress.Observation) bool {
	o.Epoch, o.Share, o.Commits = 0, false, o.Commits[:0]
	o.EmptiedAt = 0
	return s.read(o.ID, func(g *stored) {
		o.Epoch, o.Share = g.generation, g.kind == kindShare
		if g.managed != nil {
			o.Epoch = g.managed.epoch
		}
		if g.classic != nil && len(g.classic.Members) == 0 && g.classic.ProtocolType != "" {
			o.EmptiedAt = float64(g.classic.Changed) / 1e3
		}
		for c := range g.offsets.all() {
			if c.offset >= 0 {
				id := model.ShardID{Topic: c.topic.id, Partition: c.partition}
				o.Commits = append(o.Commits,
					progress.Commit{ID: id, Offset: c.offset, At: float64(c.committed) / 1e3, Copied: c.value().Mirrored()})
			}
		}
	})
}
