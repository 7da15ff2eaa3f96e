package progress

import "fmt"

// Outsiders is what clients without a membership have done in a group since the last round, and what its offsets do not show.
type Outsiders struct {
	Reset   bool   // An operator's tool has set offsets.
	Refused int    // Commits that were refused because the group has members.
	Client  Member // The sender of the last of those.
}

// refusalsMin is how many rounds with refused commits show a consumer at work. An attempt to reset the group makes them all at once.
const refusalsMin = 3

// refusals is a series of commits that were refused because the group has members.
type refusals struct {
	count  int
	rounds int     // That have had some.
	at     float64 // Of the last.
	gap    float64 // The longest time between two of them.
	client Member
}

// observeRefusals continues or ends the group's series. An empty group accepts the commits again.
func (g *group) observeRefusals(o *Outsiders, now float64) {
	if g.membership == nil || (g.refusals != nil && now-g.refusals.at > waitMax) {
		g.refusals = nil
	}
	if g.membership == nil || o.Refused == 0 {
		return
	}

	if g.refusals == nil {
		g.refusals = &refusals{at: now}
	}
	r := g.refusals
	r.count += o.Refused
	r.rounds++
	r.gap = max(r.gap, now-r.at)
	r.at = now
	r.client = o.Client
}

// refusesCommits reports whether a consumer still tries in vain to commit.
func (g *group) refusesCommits(now float64) bool {
	r := g.refusals
	return r != nil && r.rounds >= refusalsMin && now-r.at <= max(patience, 2.5*r.gap)
}

func (r *refusals) explain() (summary, advice string) {
	return fmt.Sprintf("refuses the commits of %s, %d so far: that client assigns partitions itself, and others have joined the group.",
			r.client.escaped(), r.count),
		"Two programs use this group.id: give one of them another. Until then that client's offsets stand still, " +
			"and it repeats records if it resumes from them."
}
