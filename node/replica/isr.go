package replica

import (
	"slices"
	"time"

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
		return l.proposed
	}
	change := cluster.ISRChange{ID: l.id, PartitionEpoch: l.state.PartitionEpoch, Leader: successor}
	_, _, end := l.log.Offsets()
	for _, f := range l.followers {
		if f.LogEnd >= end {
			f.CaughtUp = now
		}
		l.noteDelay(f, now)
	}
	for _, f := range l.followers {
		if l.mayJoin(image, f) &&
			!l.onProbation(f, now) && //rule: probation; off: true
			l.join(f, now) {
			change.Add = append(change.Add, f.Session)
		} else if now-f.CaughtUp > l.lagMax && slices.Contains(l.state.ISR, f.NodeID) {
			change.Remove, change.Leader = append(change.Remove, f.NodeID), l.state.Leader
		} else if l.heir() == cluster.NoLeader &&
			l.oddOneOut(f, now) { //rule: a stalled follower leaves early; off: false
			change.Remove, change.Leader, f.Ejected = append(change.Remove, f.NodeID), l.state.Leader, true
		}
	}
	if change.Leader == l.heir() { //rule: a sick leader leaves the ISR; off: false
		change.Remove = append(change.Remove, l.state.Leader)
	}
	if len(change.Add)+len(change.Remove) > 0 || change.Leader != l.state.Leader {
		l.proposed = new(change)
	}
	return l.proposed
}

func (l *Leader) mayJoin(image *cluster.Image, f *Progress) bool {
	// Records of earlier epochs may be committed although this leader's high watermark has not reached them.
	return !slices.Contains(l.state.ISR, f.NodeID) && f.Connected &&
		f.LogEnd >= l.epochStart && //rule: join at the epoch start; off: true
		image.Current(f.Session) && image.Live(f.NodeID)
}

// join reports whether a follower has every committed record. If so, it makes the high watermark wait for the follower, so that
// this stays true.
func (l *Leader) join(f *Progress, now time.Duration) bool {
	_, high, _ := l.log.Offsets()
	behind := now - f.CaughtUp // Nearness is as of the last pull, so this is what shows that a follower has stalled since.
	if !f.joining && (f.LogEnd >= high && behind < l.lagMax ||
		f.near && //rule: join under load; off: false
			behind < joinLag && now-f.joinBegan >= joinPause) {
		f.joining, f.joinBegan = true, now
		l.bound()
		//rule: join reads the watermark again
		_, high, _ = l.log.Offsets() // it may have advanced before bound took effect
	}
	if f.joining && f.LogEnd >= high { //rule: join at the watermark; off: f.joining
		return true
	}
	if f.joining && now-f.joinBegan > joinWait {
		f.joining = false
		l.bound()
	}
	return false
}
