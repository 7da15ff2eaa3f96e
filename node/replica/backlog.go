package replica

import (
	"slices"
	"time"
)

// Below min.insync.replicas the high watermark stands, and with it all consumers and retention. Only a failure may lead there, never load:
// a follower that the minimum needs is in the ISR for as long as it advances, however far behind the log end it is.
// No producer is slowed for it.

// BacklogLag is the lag from which a follower that keeps copying counts as outrun, and the silence after which it no longer does.
const BacklogLag = 5 * time.Second

// Queued notes that a follower's pull waits for its turn on a link that carried records at the given time. That counts as an advance:
// with many partitions, a round of a link can take longer than replica.lag.time.max.ms. It does not count for a follower that asks again
// for what it was served.
func (f *Progress) Queued(carriedAt time.Duration) {
	if !f.served {
		f.advancedAt = max(f.advancedAt, carriedAt)
	}
}

// Served notes that the turn of a follower's pull has come, and that it is answered with records.
func (f *Progress) Served(now time.Duration) {
	f.Queued(now)
	f.served = true
}

// lags reports whether a follower is further behind than replica.lag.time.max.ms allows.
func (l *Leader) lags(f *Progress, now time.Duration) bool { return now-f.CaughtUp > l.lagMax }

// advances reports whether a follower is at work, as opposed to dead or hung.
func (l *Leader) advances(f *Progress, now time.Duration) bool {
	return now-max(f.CaughtUp, f.advancedAt) <= l.lagMax
}

// ahead counts the advancing in-sync followers that are further than f. Of equal ones, the earlier replica is.
func (l *Leader) ahead(f *Progress, now time.Duration) (count int) {
	earlier := true
	for _, other := range l.followers {
		earlier = earlier && other != f
		further := other.LogEnd > f.LogEnd || (other.LogEnd == f.LogEnd && earlier)
		if further && l.advances(other, now) && slices.Contains(l.state.ISR, other.NodeID) {
			count++
		}
	}
	return count
}

// needed reports whether an in-sync follower advances, and is one of the furthest that make up min.insync.replicas.
func (l *Leader) needed(f *Progress, now time.Duration) bool {
	followersMin := min(l.minISR.Of(&l.state), l.state.ReplicationFactor()) - 1
	return l.advances(f, now) && l.ahead(f, now) < followersMin
}

// Backlog returns a follower that still copies, but lacks records that are lag old, or nil. Only a needed one counts, or the furthest.
func (l *Leader) Backlog(now, lag time.Duration) *Progress {
	for _, f := range l.followers {
		if l.copiesBacklog(f, now, lag) && (l.needed(f, now) || l.ahead(f, now) == 0) {
			return f
		}
	}
	return nil
}

// CopiesBacklog reports whether any in-sync follower is still on its way to the log end.
func (l *Leader) CopiesBacklog(now time.Duration) bool {
	return slices.ContainsFunc(l.followers, func(f *Progress) bool { return l.copiesBacklog(f, now, 0) })
}

func (l *Leader) copiesBacklog(f *Progress, now, lag time.Duration) bool {
	_, _, end := l.log.Offsets()
	copies := f.Connected && now-max(f.CaughtUp, f.advancedAt) <= BacklogLag //rule: a stop waits for no follower that hangs; off: true
	return copies && f.LogEnd < end && now-f.CaughtUp >= lag && slices.Contains(l.state.ISR, f.NodeID)
}
