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
		awaited := p.FollowersSeconds > p.WriteSeconds+p.FsyncSeconds && n.fraction(p.FollowersSeconds) >= 0.25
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

	// A link is slow if either end has a bad network, and lost packets slow only some of a node's links in one window.
	for len(outliers) > 0 {
		node, agreed := a.commonEnd(outliers)
		if !agreed {
			worst := slices.MaxFunc(outliers, func(x, y link) int { return cmp.Compare(x.seconds, y.seconds) })
			found = append(found, a.slowLink(worst, fastest))
			outliers = slices.DeleteFunc(outliers, func(l link) bool { return l.touches(worst.leader) && l.touches(worst.follower) })
			continue
		}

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

// commonEnd returns the node against which the links speak most, of those on which two witnesses agree: its links with two other
// nodes, or its link as a follower and a finding of its own.
func (a *analysis) commonEnd(links []link) (node int32, agreed bool) {
	most := 0
	for _, n := range a.sample.Nodes {
		var peers []int32
		votes, follows := 0, false
		for _, l := range links {
			votes += l.suspicion(n.ID)
			switch n.ID {
			case l.leader:
				peers = including(peers, l.follower)
			case l.follower:
				peers = including(peers, l.leader)
				follows = true
			}
		}
		if votes > most && (len(peers) > 1 || (follows && a.overloaded(n.ID))) {
			node, most = n.ID, votes
		}
	}
	return node, most > 0
}

func (a *analysis) overloaded(node int32) bool {
	return a.lacksCPU(node) || a.has(node, ColdReads, SlowFsync, SaturatedDisk)
}

func (a *analysis) slowFollower(node int32, worst link, fastest float64) Finding {
	name := a.name(node)
	f := Finding{
		Cause: SlowFollower, Nodes: []int32{node}, severity: worst.seconds,
		Subject: fmt.Sprintf("replication with %s (%s)", name, milliseconds(worst.seconds)),
		Text:    sentence("%s holds up acks=all: %s", name, a.describeWait(worst, fastest)),
		Advice:  "Check the network of " + name + " for delay, loss and a bandwidth limit, and its disk if topics wait for fsyncs.",
	}
	if a.overloaded(node) {
		f.Advice = "Begin with the finding above about " + name + ". If this one remains, check its network."
	}
	return f
}

// slowLink reports a link of which either end may be at fault.
func (a *analysis) slowLink(l link, fastest float64) Finding {
	ends := []int32{min(l.leader, l.follower), max(l.leader, l.follower)}
	between := fmt.Sprintf("the link between %s and %s", a.name(ends[0]), a.name(ends[1]))
	return Finding{
		Cause: SlowFollower, Nodes: ends, severity: l.seconds,
		Subject: fmt.Sprintf("%s (%s)", between, milliseconds(l.seconds)),
		Text:    sentence("%s holds up acks=all: %s", between, a.describeWait(l, fastest)),
		Advice: "Check the network at both ends for delay, loss and a bandwidth limit, and the disk of " + a.name(l.follower) +
			" if topics wait for fsyncs. No second link shows which node is at fault, but a longer diagnosis may.",
	}
}

func (a *analysis) describeWait(l link, fastest float64) string {
	text := fmt.Sprintf("%s waits %s for %s to confirm records.", a.name(l.leader), milliseconds(l.seconds), a.name(l.follower))
	if fastest < l.seconds {
		text += " The fastest follower takes " + milliseconds(fastest) + "."
	}
	return text
}

// slowNetwork reports links that are all slow alike, unless their followers' own findings explain that.
func (a *analysis) slowNetwork(slow []link, fastest float64) []Finding {
	var nodes []int32
	for _, l := range slow {
		if !a.overloaded(l.follower) {
			nodes = including(including(nodes, l.leader), l.follower)
		}
	}
	if len(nodes) == 0 {
		return nil
	}

	slices.Sort(nodes)
	return []Finding{{
		Cause: SlowFollower, Nodes: nodes,
		Subject: fmt.Sprintf("replication between %s (%s)", a.name(nodes...), milliseconds(fastest)),
		Text:    "Replication holds up acks=all: even the fastest follower takes " + milliseconds(fastest) + " to confirm records.",
		Advice:  "Check the network between the nodes for delay, loss and a bandwidth limit. If distance is the cause, raise batch.size.",
	}}
}
