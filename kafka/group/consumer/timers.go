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

// Deadline is when Expire must be called at the latest; false: no timer runs. It may be earlier than the end
// of any timer, but not later.
func (g *Group) Deadline() (time.Time, bool) { return g.timers.Deadline() }

// Expire removes the members whose time is up. It is cheap before the Deadline.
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
