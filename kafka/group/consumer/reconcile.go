package consumer

import (
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/engine/model"
	"millrace/kafka/group/reconcile"
)

// reconcile moves a member as far towards its target assignment as is possible now. If subscriptionChanged is set, topics that
// it no longer subscribes to are revoked even without a new target. sent is the epoch in the member's request.
func (g *Group) reconcile(m *Member, sent int32, owned reported, subscriptionChanged bool, now time.Time) {
	if !subscriptionChanged && m.Reconciled(g.state.targetEpoch) {
		return
	}
	next := g.progress(m, owned, subscriptionChanged)
	next.KeepValid(sent, &m.Progress)
	if next.Equal(&m.Progress) {
		return
	}
	g.emit(CurrentAssignment{MemberID: m.MemberID, Progress: next})
	if m.Classic == nil {
		if next.State == UnrevokedPartitions {
			g.timers.Start(m.MemberID, reconcile.Revoke, now.Add(m.RebalanceTimeout))
		} else {
			g.timers.Stop(m.MemberID, reconcile.Revoke)
		}
	}
}

// checkKnown fences a member whose stored state is unknown to this version, so that it rejoins without partitions.
func checkKnown(m *Member, owned reported) error {
	if m.State == Unknown && (owned == nil || len(owned) > 0) {
		return refuse(kerr.FencedMemberEpoch,
			"The consumer group member is in a unknown state. The member must abandon all its partitions and rejoin.")
	}
	return nil
}

// progress returns the member's next reconciliation step.
func (g *Group) progress(m *Member, owned reported, subscriptionChanged bool) Progress {
	next, moves := m.Step(g.state.targetEpoch, func() reconcile.Target[model.TopicID] { return g.targetOf(m) }, owned)
	if !moves && subscriptionChanged {
		return g.withoutUnsubscribed(m, owned)
	}
	return next
}

// targetOf returns the member's target assignment, restricted to the topics that it still subscribes to.
func (g *Group) targetOf(m *Member) reconcile.Target[model.TopicID] {
	subscribed, partitions := g.topicsOf(m), maps.Clone(g.state.target[m.MemberID])
	maps.DeleteFunc(partitions, func(topic model.TopicID, _ []int32) bool {
		_, ok := subscribed[topic]
		return !ok
	})
	return reconcile.Target[model.TopicID]{Partitions: partitions, Taken: func(topic model.TopicID, partition int32) bool {
		owner := g.state.Owner(topic, partition)
		return owner != "" && owner != m.MemberID
	}}
}

// withoutUnsubscribed revokes the member's partitions in topics that it no longer subscribes to.
func (g *Group) withoutUnsubscribed(m *Member, owned reported) Progress {
	subscribed := g.topicsOf(m)
	kept, pending := Owned{}, Owned{}
	m.Pending.All(pending.Put)
	removed := false
	m.Assigned.All(func(topic model.TopicID, partition, since int32) {
		if _, ok := subscribed[topic]; ok {
			kept.Put(topic, partition, since)
			return
		}
		pending.Put(topic, partition, since)
		removed = true
	})
	next := m.Progress
	if !removed {
		return next
	}
	next.Assigned = kept
	if owned.MayHold(pending) {
		next.State, next.Pending = UnrevokedPartitions, pending
	}
	return next
}
