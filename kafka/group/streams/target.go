package streams

import (
	"maps"
	"slices"
	"time"

	"millrace/kafka/group/reconcile"
)

// updateTarget computes a new target assignment if the group epoch is ahead of the current one. If the layout is not ready, no
// tasks are assigned.
func (g *Group) updateTarget(now time.Time) {
	s, l := g.state, g.layout()
	if s.Epoch() <= s.TargetEpoch() {
		return
	}
	done := TargetEpoch{Epoch: s.Epoch()}
	var sets []taskSet
	if l.obstacle == nil {
		since := now.UnixMilli() - s.assigned.TimeMillis // negative after a clock was set back, which must not stop assignments
		if now.Before(g.delayedUntil) || since >= 0 && since < g.opts.Config.AssignmentInterval.Milliseconds() {
			return
		}
		done.TimeMillis = now.UnixMilli()
		for _, sub := range s.topology.Subtopologies {
			sets = append(sets, taskSet{sub.ID, l.tasks[sub.ID], len(sub.Changelogs) > 0})
		}
	}
	ids := s.MemberIDs()
	members := make([]applicant, len(ids))
	for i, id := range ids {
		members[i] = applicant{s.members[id].process(), s.members[id].rack(g.opts.Config.RackTags), s.target[id], g.offsets[id].current}
	}
	for i, tasks := range assign(members, sets, g.opts.Config.Standbys) {
		if !equalAssignments(s.target[ids[i]], tasks) {
			g.emit(TargetAssignment{ids[i], tasks})
		}
	}
	g.emit(done)
}

// reconcile moves a member as far towards its target assignment as is possible now. sent is the epoch in its request.
//
// A standby that is to become active stays a standby until the task is free, and then changes its role in one step. Revoking
// it first would close its stores, and one that is held in memory would have to be restored from the start.
func (g *Group) reconcile(m *Member, sent int32, owned reported, now time.Time) {
	next, moves := m.Step(g.state.TargetEpoch(), func() reconcile.Target[Key] { return g.targetOf(m) }, owned)
	if !moves {
		return
	}
	next.Assigned.All(func(key Key, partition, _ int32) {
		if _, active := next.Assigned.Has(Key{key.Subtopology, Active}, partition); active && key.Role == Standby {
			delete(next.Assigned[key], partition)
			if len(next.Assigned[key]) == 0 {
				delete(next.Assigned, key)
			}
		}
	})
	next.KeepValid(sent, &m.Progress)
	if !next.Equal(&m.Progress) {
		g.emit(CurrentAssignment{m.MemberID, next})
		g.timeRevocation(g.state.members[m.MemberID], now)
	}
}

// targetOf returns the member's target assignment, plus the standbys that it must keep until they are promoted.
func (g *Group) targetOf(m *Member) reconcile.Target[Key] {
	target := g.state.target[m.MemberID]
	wanted := Assignment{}
	maps.Copy(wanted, target)
	for key, partitions := range target {
		standby := Key{key.Subtopology, Standby}
		wanted[standby] = slices.Clip(wanted[standby])
		for _, p := range partitions {
			if _, has := m.Assigned.Has(standby, p); has && key.Role == Active {
				wanted[standby] = append(wanted[standby], p)
			}
		}
	}
	return reconcile.Target[Key]{Partitions: wanted, Taken: func(key Key, partition int32) bool { return g.state.taken(m, key, partition) }}
}

// promoted returns the member's reported tasks, counting as active the standbys that it was told to promote, because it may
// have missed that response.
func (m *Member) promoted(r reported) reported {
	if r == nil {
		return nil
	}
	out := reported{}
	for key, partitions := range r {
		for _, p := range partitions {
			as := Key{key.Subtopology, Active}
			if _, ok := m.Since(as, p); !ok {
				as = key
			}
			out[as] = append(out[as], p)
		}
	}
	return out
}

func (g *Group) timeRevocation(m *Member, now time.Time) {
	if m.State == reconcile.Unrevoked && !m.isAway() {
		g.timers.Start(m.MemberID, reconcile.Revoke, now.Add(m.RebalanceTimeout))
	} else {
		g.timers.Stop(m.MemberID, reconcile.Revoke)
	}
}
