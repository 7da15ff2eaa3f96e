package diagnosis

import (
	"cmp"
	"fmt"
	"math"
	"slices"
)

const (
	// confirmSlowSeconds is well above a round trip between the zones of a region.
	confirmSlowSeconds = 0.015
	// confirmSlowFactor is by how much a link must be slower than the fastest to be singled out.
	confirmSlowFactor = 3
	// confirmationsMin keeps one hiccup of a quiet cluster from counting.
	confirmationsMin = 10
	// stalledSeconds is the lag from which a follower in the ISR counts as slow, however few confirmations it has sent.
	stalledSeconds = 2
)

// link is the replication from a leader to a follower.
type link struct {
	leader, follower int32
	seconds          float64 // Until the follower confirms records.
}

// slowLinks returns the links for which acks=all waits long, and the time of the fastest link of all.
func (a *analysis) slowLinks() (slow []link, fastest float64) {
	away := map[int32]bool{}
	for _, n := range a.sample.Nodes {
		away[n.ID] = n.away()
	}

	fastest = math.Inf(1)
	for _, n := range a.measured {
		// The time in the queue is left out, since requests queue behind those that wait for followers.
		p := n.Produce
		awaited := p.FollowersSeconds > p.WriteSeconds+p.FsyncSeconds && n.share(p.FollowersSeconds) >= 0.25
		for _, f := range n.Followers {
			mean := ratio(f.ConfirmSeconds, f.Confirmations)
			switch {
			case away[f.ID]:
			case f.LagSeconds >= stalledSeconds:
				slow = append(slow, link{n.ID, f.ID, f.LagSeconds})
			case f.Confirmations >= confirmationsMin:
				fastest = min(fastest, mean)
				if awaited && mean >= confirmSlowSeconds {
					slow = append(slow, link{n.ID, f.ID, mean})
				}
			}
		}
	}
	return slow, fastest
}

func (a *analysis) slowFollowers() (found []Finding) {
	slow, fastest := a.slowLinks()
	// A leader without CPU is late to read all confirmations.
	slow = slices.DeleteFunc(slow, func(l link) bool { return a.lacksCPU(l.leader) && l.seconds < confirmSlowFactor*fastest })
	outliers := slices.DeleteFunc(slices.Clone(slow), func(l link) bool { return l.seconds < min(confirmSlowFactor*fastest, stalledSeconds) })
	if len(outliers) == 0 && fastest >= confirmSlowSeconds {
		return a.slowNetwork(slow, fastest)
	}

	// A node with a slow network also sees all its own followers as slow, so the node with the most slow links is blamed for them.
	for len(outliers) > 0 {
		node := commonEnd(outliers)
		worst := slices.MaxFunc(outliers, func(x, y link) int {
			return cmp.Or(cmp.Compare(x.suspicion(node), y.suspicion(node)), cmp.Compare(x.seconds, y.seconds))
		})
		found = append(found, a.slowFollower(node, worst, fastest))
		outliers = slices.DeleteFunc(outliers, func(l link) bool { return l.touches(node) })
	}
	return found
}

func (l link) touches(node int32) bool { return l.leader == node || l.follower == node }

// suspicion says how much a slow link speaks against a node. Two links as a leader outweigh one as a follower.
func (l link) suspicion(node int32) int {
	switch node {
	case l.follower:
		return 3
	case l.leader:
		return 2
	}
	return 0
}

// commonEnd returns the node against which the links speak most.
func commonEnd(links []link) int32 {
	votes := map[int32]int{}
	for _, l := range links {
		votes[l.follower] += l.suspicion(l.follower)
		votes[l.leader] += l.suspicion(l.leader)
	}
	most := links[0].follower
	for node, count := range votes {
		if count > votes[most] || (count == votes[most] && node < most) {
			most = node
		}
	}
	return most
}

func (a *analysis) overloaded(node int32) bool {
	return a.lacksCPU(node) || a.has(node, ColdReads, SlowFsync, SaturatedDisk)
}

func (a *analysis) slowFollower(node int32, worst link, fastest float64) Finding {
	name := a.name(node)
	f := Finding{
		Cause: SlowFollower, Nodes: []int32{node}, severity: worst.seconds,
		Subject: fmt.Sprintf("replication with %s (%s)", name, milliseconds(worst.seconds)),
		Text: sentence("%s holds up acks=all: %s waits %s for %s to confirm records.",
			name, a.name(worst.leader), milliseconds(worst.seconds), a.name(worst.follower)),
		Advice: "Check the network of " + name + " for delay, loss and a bandwidth limit, and its disk if topics wait for fsyncs.",
	}
	if fastest < worst.seconds {
		f.Text += " The fastest follower takes " + milliseconds(fastest) + "."
	}
	if a.overloaded(node) {
		f.Advice = "Begin with the finding above about " + name + ". If this one remains, check its network."
	}
	return f
}

// slowNetwork reports links that are all slow alike, unless their followers' own findings explain that.
func (a *analysis) slowNetwork(slow []link, fastest float64) []Finding {
	var nodes []int32
	for _, l := range slow {
		if !a.overloaded(l.follower) {
			nodes = including(nodes, l.follower)
		}
	}
	if len(nodes) == 0 {
		return nil
	}

	slices.Sort(nodes)
	return []Finding{{
		Cause: SlowFollower, Nodes: nodes,
		Subject: fmt.Sprintf("replication to %s (%s)", a.name(nodes...), milliseconds(fastest)),
		Text:    "Replication holds up acks=all: even the fastest follower takes " + milliseconds(fastest) + " to confirm records.",
		Advice:  "Check the network between the nodes for delay, loss and a bandwidth limit. If distance is the cause, raise batch.size.",
	}}
}
