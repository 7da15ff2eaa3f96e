package replica

import (
	"slices"
	"time"
)

// Below min.insync.replicas the high watermark stands, and with it all consumers and retention. Only a failure may lead there, never load:
//
//   - A follower that the minimum needs stays in the ISR for as long as it advances, however far behind it is. A burst may be in the log
//     before anyone can tell that it is too much, so no pacing could promise that.
//   - While such a follower is outrun, the producers that do not wait for it are held to its speed. They are never stopped, since their
//     clients would time out.

const (
	// A follower is outrun once its backlog would take it more than this part of replica.lag.time.max.ms. A smaller burst is not slowed.
	outrunDivisor = 5
	// pacedLag is the backlog at which producers may be as fast as the follower. With none they may be twice as fast.
	pacedLag = time.Second
	// pacedFractionMin is the least part of the follower's speed that producers get. The rest works its backlog off.
	pacedFractionMin = 0.5
	// freeBacklogBytes fit in one answer. A partition with no more is not what keeps its follower busy.
	freeBacklogBytes = 1 << 20
	// speedSpan is the shortest measurement of a follower's speed, and the lag below which it keeps up.
	speedSpan = pacedLag / 2

	// DelayMax bounds one delay, so that the five requests that a client has in flight stay well within its timeout of 30 s.
	DelayMax = 3 * time.Second
	// delaySlack is how far producers may be ahead of their pace, so that a timer's lateness costs them nothing.
	delaySlack = 50 * time.Millisecond
)

// pace is how a leader slows its producers.
type pace struct {
	by  *Progress     // the follower that is outrun, or nil
	due time.Duration // when the appends so far are paid for
}

// speed measures a follower while it lags. At other times it would show the speed of the producers.
type speed struct {
	from           int64 // its log end at since
	since          time.Duration
	last, previous float64 // in bytes per second
}

// bytesPerSecond returns 0 before the second measurement. It takes the better of two, so that one stall does not count as slowness.
func (s *speed) bytesPerSecond() float64 {
	if s.previous == 0 {
		return 0
	}
	return max(s.last, s.previous)
}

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

// ahead counts the advancing followers among ids that are further than f. Of equal ones, the earlier replica is.
func (l *Leader) ahead(f *Progress, ids []int32, now time.Duration) (count int) {
	earlier := true
	for _, other := range l.followers {
		earlier = earlier && other != f
		further := other.LogEnd > f.LogEnd || (other.LogEnd == f.LogEnd && earlier)
		if further && l.advances(other, now) && slices.Contains(ids, other.NodeID) {
			count++
		}
	}
	return count
}

// followersMin returns how many followers min.insync.replicas asks for.
func (l *Leader) followersMin() int { return l.minISR.Of(&l.state) - 1 }

// needed reports whether an in-sync follower advances, and is one of the furthest that make up min.insync.replicas.
func (l *Leader) needed(f *Progress, now time.Duration) bool {
	return l.advances(f, now) && l.ahead(f, l.state.ISR, now) < l.followersMin()
}

// reviewPace measures the followers that lag, and begins or ends the pacing. That goes by the last follower that min.insync.replicas
// needs. It may be outside the ISR after a failure, since load must not keep it there either.
func (l *Leader) reviewPace(now time.Duration) {
	var last *Progress
	for _, f := range l.followers {
		l.measure(f, now)
		slow := f.speed.bytesPerSecond() > 0 && f.Connected && l.advances(f, now)
		if slow && l.ahead(f, l.state.Replicas, now) == l.followersMin()-1 {
			last = f
		}
	}

	if last == nil {
		l.pace = pace{}
	} else if l.Paces() || l.backlogSeconds(last) > (l.lagMax/outrunDivisor).Seconds() {
		l.pace.by = last
	}
}

// measure updates a follower's speed, or forgets it if the follower keeps up or has begun anew.
func (l *Leader) measure(f *Progress, now time.Duration) {
	s := &f.speed
	_, _, end := l.log.Offsets()
	keepsUp := f.LogEnd >= end || now-f.CaughtUp < speedSpan
	if keepsUp || s.from < 0 || f.LogEnd < s.from {
		*s = speed{from: f.LogEnd, since: now}
		return
	}
	if f.LogEnd == s.from || now-s.since < speedSpan {
		return
	}

	left := l.log.Behind(f.LogEnd)
	if bytes := l.log.Behind(s.from) - left; bytes > 0 {
		*s = speed{from: f.LogEnd, since: now, last: float64(bytes) / (now - s.since).Seconds(), previous: s.last}
	}
}

// backlogSeconds returns how long a follower with a known speed needs for what it lacks beyond freeBacklogBytes.
func (l *Leader) backlogSeconds(f *Progress) float64 {
	return float64(l.log.Behind(max(f.LogEnd, 0))-freeBacklogBytes) / f.speed.bytesPerSecond()
}

// Paces reports whether Delay may return more than 0. Only Review changes that.
func (l *Leader) Paces() bool { return l.pace.by != nil }

// Delay takes note of an append whose producer does not wait for the high watermark, and returns how long that must wait before its next.
func (l *Leader) Delay(bytes int, now time.Duration) time.Duration {
	f := l.pace.by
	if f == nil {
		return 0
	}
	backlog := l.backlogSeconds(f)
	if backlog <= 0 {
		return 0
	}

	fraction := max(2-backlog/pacedLag.Seconds(), pacedFractionMin)
	seconds := min(float64(bytes)/(fraction*f.speed.bytesPerSecond()), DelayMax.Seconds())

	// The time since the last append pays for this one. Its producer may have spent that on the delays of other partitions.
	l.pace.due = min(max(l.pace.due+time.Duration(seconds*float64(time.Second)), now), now+DelayMax)
	return max(l.pace.due-now-delaySlack, 0)
}
