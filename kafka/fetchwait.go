package kafka

import (
	"time"

	"millrace/netio"
)

// Long polls hold their slots for as long as they wait. Once a loop's polls hold pollSlotsMax, further large ones of the users
// who hold many are answered at once.
const (
	pollSlotsMax  = 1 << 18
	pollSlotsFree = 16 // A poll this small may always wait, since the requests per connection are limited.

	// unwatchedRetry is how often a poll is retried that has too many partitions to watch.
	unwatchedRetry = 100 * time.Millisecond

	// In a cluster every poll is also retried on a timer, because no event signals that a lease expired or a follower left the
	// ISR.
	roleRetry = time.Second
)

// mayPoll reports whether f may wait.
func (l *loop) mayPoll(f *fetchRequest) bool {
	return len(f.slots) <= pollSlotsFree || l.pollSlots.Fits(f.e.conn.session.User(), len(f.slots))
}

// poll makes f wait until one of its partitions changes or it times out. It does not block: retryPoll continues f. The deadline is
// set by the first call, and later ones keep it.
func (l *loop) poll(f *fetchRequest) {
	if f.deadline == 0 {
		f.deadline = l.now() + int64(f.maxWait)
		f.e.forget() // The frame has been parsed into the slots.
		l.server.metrics.FetchesWaited.Add(1)
	}
	f.e.waitsSince = l.server.o.Now()
	if len(f.slots) > pollSlotsFree {
		f.pollsAs = f.e.conn.session.User()
		l.pollSlots.Add(f.pollsAs, len(f.slots))
	}

	l.keys = l.keys[:0]
	watched := f.slots
	until := f.deadline
	if len(watched) > f.thresholds().WatchedSlotsMax {
		watched = nil //path: wake: too wide to watch
		until = min(until, l.now()+int64(unwatchedRetry))
	} else if l.server.node.Clustered() {
		until = min(until, l.now()+int64(roleRetry))
	}

	for i := range watched {
		if sh := watched[i].found.Shard; sh != nil {
			sh.Watch(l.inbox.Index) //rule: wake-up: records wake a long poll
			l.keys = append(l.keys, sh)
		}
	}
	f.wait.Owner = f
	l.polls.Add(&f.wait, until, l.keys)

	c := f.e.conn
	f.connNext = c.polls
	if f.connNext != nil {
		f.connNext.connPrev = f
	}
	c.polls = f

	// A change between planning and watching causes no notification, so check for one.
	for i := range watched {
		s := &watched[i]
		if s.found.Shard != nil && s.changed() {
			l.unpoll(f) //path: wake: a change before the watch
			l.attempt(f)
			return
		}
	}
	l.armTimer()
}

// unpoll ends the wait of f. The caller must attempt or free it next.
func (l *loop) unpoll(f *fetchRequest) {
	l.polls.Remove(&f.wait)
	f.woken = false
	f.e.waited += l.server.o.Now().Sub(f.e.waitsSince)
	if len(f.slots) > pollSlotsFree {
		l.pollSlots.Add(f.pollsAs, -len(f.slots))
	}

	if f.connPrev != nil {
		f.connPrev.connNext = f.connNext
	} else {
		f.e.conn.polls = f.connNext
	}
	if f.connNext != nil {
		f.connNext.connPrev = f.connPrev
	}
	f.connPrev, f.connNext = nil, nil
}

// retryPoll attempts f again, because something changed or it timed out.
func (l *loop) retryPoll(f *fetchRequest) {
	l.unpoll(f)
	f.e.conn.quota.During(func() { l.attempt(f) })
}

// abandon ends a long poll whose connection is gone.
func (l *loop) abandon(f *fetchRequest) {
	l.unpoll(f)
	e := f.e
	l.freeFetch(f)
	l.drop(e)
}

// startCatchUp makes a new request wait for the cluster state if its errors may come from a stale one, and reports whether it waits.
func (l *loop) startCatchUp(f *fetchRequest) bool {
	stale := false
	for i := range f.slots {
		stale = stale || mayBeStale(f.slots[i].code)
	}
	if !stale || f.deadline != 0 || !l.server.partitionCatchUp.needed(f.e) {
		return false
	}

	f.e.conn.alone++ // Later requests must not overtake this one.
	l.server.partitionCatchUp.then(func() { l.net.Post((*caughtUpFetch)(f)) })
	return true
}

// caughtUpFetch is a fetchRequest that returns to its loop after startCatchUp.
type caughtUpFetch fetchRequest

// RunOnLoop tries the request again.
func (u *caughtUpFetch) RunOnLoop(*netio.Loop) {
	f := (*fetchRequest)(u)
	c := f.e.conn
	c.alone--

	if c.net.Closed() {
		c.loop.abandonStalled([]*fetchRequest{f})
	} else {
		c.quota.During(func() { c.loop.attempt(f) })
	}
	c.pump()
}

// due reports whether f, which is planned, should be answered now. As in Kafka, a partition with more records than its limit counts
// as that limit, although a response ends with a whole block or batch. A response takes each partition's records from one segment
// or remote chunk, with a limited list of aborted transactions. If that or maxBytes has capped it, waiting would not add more records.
func (f *fetchRequest) due(failed bool) bool {
	noPartitions := len(f.slots) == 0 && !f.partial
	return failed || f.offered >= f.minBytes || f.capped || f.maxWait <= 0 || noPartitions
}
