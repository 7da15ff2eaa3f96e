package replica

import (
	"slices"
	"time"

	"millrace/internal/invariant"
	"millrace/meta/cluster"
)

// Under steady load a follower outside the ISR is always a little below the high watermark. Once it is less than joinLag
// behind, the watermark waits for it, at most for joinWait in every joinPause.
const (
	joinLag   = 200 * time.Millisecond
	joinWait  = 400 * time.Millisecond
	joinPause = 5 * time.Second
)

// Review returns the change of ISR or leader that is to be proposed, nil if there is none. It returns the same change
// until Update shows its outcome. Call it after Update and Pull, and regularly.
func (l *Leader) Review(image *cluster.Image, now time.Duration) *cluster.ISRChange {
	successor := l.reviewHandover(now)
	if l.proposed != nil { //rule: one proposal at a time; off: false
		l.checkProposal()
		return l.proposed
	}

	_, _, end := l.log.Offsets()
	for _, f := range l.followers {
		if f.LogEnd >= end {
			f.CaughtUp = now
		}
		l.noteDelay(f, now)
	}

	// A change that removes a follower keeps the leader. A handover then follows in a later change.
	change := cluster.ISRChange{ID: l.id, PartitionEpoch: l.state.PartitionEpoch, Leader: successor}
	for _, f := range l.followers {
		candidate := l.mayJoin(image, f) &&
			!l.onProbation(f, now) //rule: probation; off: true
		joins := false
		if candidate {
			joins = l.join(f, now)
		}

		switch {
		case joins:
			change.Add = append(change.Add, f.Session)
		case l.lags(f, now) && slices.Contains(l.state.ISR, f.NodeID) &&
			!l.needed(f, now): //rule: a needed follower stays while it advances; off: true
			change.Remove = append(change.Remove, f.NodeID)
			change.Leader = l.state.Leader
		// A follower that stalls while the others keep up is ejected before lagMax, unless this leader is sick and about to leave.
		case l.heir() == cluster.NoLeader &&
			l.oddOneOut(f, now): //rule: a stalled follower leaves early; off: false
			change.Remove = append(change.Remove, f.NodeID)
			change.Leader = l.state.Leader
			f.Ejected = true
		}
	}
	// Only a sick leader has an heir.
	if change.Leader == l.heir() { //rule: a sick leader leaves the ISR; off: false
		change.Remove = append(change.Remove, l.state.Leader)
	}

	if len(change.Add)+len(change.Remove) > 0 || change.Leader != l.state.Leader {
		l.proposed = new(change)
		l.checkProposal()
	}
	return l.proposed
}

// checkProposal checks that the leader reckons with the change in flight, which may take effect at any moment.
func (l *Leader) checkProposal() {
	if !invariant.Enabled {
		return
	}

	c := l.proposed
	invariant.Check(c.PartitionEpoch == l.state.PartitionEpoch, "a proposal outlives its partition epoch")
	invariant.Check(c.Leader == l.state.Leader || l.handover.holding, "a leader acknowledges appends while it hands over")
	for _, added := range c.Add {
		invariant.Check(l.Awaits(l.Follower(added.NodeID)), "the high watermark does not wait for a proposed member of the ISR")
	}
}

// mayJoin reports whether a follower meets the conditions for joining the ISR, other than having reached the high watermark.
func (l *Leader) mayJoin(image *cluster.Image, f *Progress) bool {
	if slices.Contains(l.state.ISR, f.NodeID) || !f.Connected {
		return false
	}

	// Records of earlier epochs may be committed although this leader's high watermark has not reached them.
	hasEarlierEpochs := f.LogEnd >= l.epochStart //rule: join at the epoch start; off: true
	return hasEarlierEpochs && image.Current(f.Session) && image.Live(f.NodeID)
}

// join reports whether a follower has every committed record. If so, it makes the high watermark wait for the follower, so that
// this stays true. It also makes the watermark wait briefly for a follower that is nearly there.
func (l *Leader) join(f *Progress, now time.Duration) bool {
	_, high, _ := l.log.Offsets()
	behind := now - f.CaughtUp // f.near is as of the last pull, so only this shows that a follower has stalled since.
	// Below the minimum the watermark stands, and a flood would keep the follower that can move it out for good.
	wanted := l.UnderMinISR() &&
		l.advances(f, now) //rule: a needed follower joins while it advances; off: false
	atWatermark := f.LogEnd >= high && (behind < l.lagMax || wanted)
	worthWaiting := behind < joinLag && now-f.joinBegan >= joinPause && f.near //rule: join under load; off: false
	if !f.joining && (atWatermark || worthWaiting) {
		f.joining = true
		f.joinBegan = now
		l.limitWatermark()
		// The watermark may have advanced before the limit took effect.
		_, high, _ = l.log.Offsets() //rule: join reads the watermark again
	}

	if f.joining && f.LogEnd >= high { //rule: join at the watermark; off: f.joining
		return true
	}
	if f.joining && now-f.joinBegan > joinWait {
		f.joining = false
		l.limitWatermark()
	}
	return false
}
