package consumer

import (
	"time"

	"millrace/kafka/group/reconcile"
)

func (g *Group) startSession(m *Member, now time.Time) {
	timeout := g.opts.Config.SessionTimeout
	if m.Classic != nil {
		timeout = m.Classic.SessionTimeout
	}
	g.timers.Start(m.MemberID, reconcile.Session, now.Add(timeout))
}

// Deadline returns when Expire must next be called, or false if no timer is running. It may be earlier than the first expiry,
// but never later.
func (g *Group) Deadline() (time.Time, bool) { return g.timers.Deadline() }

// Expire removes the members that have timed out. It is cheap before the Deadline.
func (g *Group) Expire(now time.Time) Outcome {
	var late []*Member
	for _, id := range g.timers.Due(now) {
		late = append(late, g.state.members[id])
	}
	if len(late) == 0 {
		return Outcome{}
	}
	return g.remove(late, now)
}
