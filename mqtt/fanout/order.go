package fanout

import (
	"cmp"
	"hash/crc32"
	"slices"

	"millrace/meta/config"
	"millrace/mqtt/session"
	"millrace/mqtt/stored"
	"millrace/mqtt/topics"
)

// This file applies session.Order to a Reader.

// Owed describes the retained messages of a new subscription that have not been queued yet.
type Owed struct {
	From   string            // The name at which they continue, or empty at first.
	Before []stored.Position // The barrier: records from these positions on arrive as live messages instead.
	// Covered, if set, is where live messages had got to when a long load ended. It is the barrier in place of Before.
	Covered []stored.Position

	serial uint64        // The value of Router.retainedSerial when the subscription was made.
	next   *Subscription // The subscription whose retained messages follow; see LinkOwing.
}

// unsettled is the routing that is stored for a reader that is merging. No list of feeds has this fingerprint.
const unsettled = 1

// routing returns a fingerprint of what determines the partition of a name in the reader's feeds: their topics, partition
// counts and claims. It is never 0.
func (r *Reader) routing() (sum int64) {
	for _, f := range r.feeds {
		if f.ID.Partition == 0 && f.Topic != nil {
			seed := crc32.ChecksumIEEE(f.ID.Topic[:]) + uint32(len(f.Topic.Partitions))
			sum ^= int64(crc32.Update(seed, crc32.IEEETable, []byte(f.Topic.Configs[config.MQTTTopics])))
		}
	}
	return sum + unsettled + 1
}

// merge makes the reader deliver its current backlog in timestamp order, because names have moved between partitions.
func (r *Reader) merge() {
	if len(r.subscriptions) == 0 || len(r.feeds) < 2 {
		return
	}
	if r.order == nil {
		r.order = new(session.Order[*topics.Feed])
	}
	r.order.Merge(r.router.loop.Timestamp() + topics.ClaimSlack.Milliseconds())
	r.leaveLaggingTails()
}

// refreshEnds makes the reader ask the leaders again for the feeds in which it is behind. Only a running tail keeps a feed's end
// current, and a merge that took an old end for the real one would go on without the rest of that partition's backlog.
func (r *Reader) refreshEnds() {
	for _, c := range r.cursors {
		if c.located && !c.live && c.feed.Live == 0 {
			c.located = false
			c.epoch = c.feed.Epoch
		}
	}

	// A full sink would not ask by itself. The answer may update the catalog, which is in the middle of a change now.
	r.router.loop.Later(func() {
		for _, c := range slices.Clone(r.cursors) {
			r.locate(c)
		}
	})
}

// leaveLaggingTails makes the reader scan the feeds in which the order needs records that the tail has not delivered yet.
func (r *Reader) leaveLaggingTails() {
	for _, f := range r.feeds {
		if at := r.Position(f).Offset; at < r.order.Needs(f, f.End) {
			r.leaveTail(r.needCursor(f), at)
		}
	}
	r.Wake()
}

// RetainedSerial returns a number for LowerBarriers, which identifies the calls of OweRetained that follow.
func (x *Router) RetainedSerial() uint64 { return x.retainedSerial }

// OweRetained records that a subscription is owed the retained messages as of the log ends. LinkOwing must follow.
func (r *Reader) OweRetained(s *Subscription, ends []stored.Position) {
	r.router.retainedSerial++
	s.owed = &Owed{Before: ends, serial: r.router.retainedSerial}
}

// LowerBarriers adjusts the subscriptions that were passed to OweRetained since RetainedSerial returned after. In topics
// that do not claim their names, it moves the barrier to before any open transaction. Otherwise the subscriber would get
// nothing, from any partition, until those transactions had ended.
func (r *Reader) LowerBarriers(subscriptions []*Subscription, after uint64, ends []stored.Position) {
	catalog := r.router.catalog
	if !slices.ContainsFunc(ends, func(p stored.Position) bool { return catalog.Feed(p.Shard).OpenAt < p.Offset }) {
		return
	}
	var lowered []stored.Position
	var claimants []string
	for _, s := range subscriptions {
		if s.owed == nil || s.owed.serial <= after {
			continue
		}
		if related := catalog.TopicsOf(s.Filter); lowered == nil || !slices.Equal(related, claimants) {
			lowered, claimants = slices.Clone(ends), related
			for i, p := range lowered {
				if f := catalog.Feed(p.Shard); f.Topic != nil && !slices.Contains(claimants, f.Topic.Name) {
					lowered[i].Offset = min(p.Offset, f.OpenAt)
				}
			}
		}
		s.owed.Before = lowered
	}
}

// LinkOwing must be called after subscriptions have changed; changed lists the new or updated ones, or all after a
// removal. It chains those that are owed retained messages, oldest first. Searching for the next one each time would
// block the loop for seconds after a SUBSCRIBE with thousands of filters.
func (r *Reader) LinkOwing(changed []*Subscription) {
	if r.owing != nil {
		changed = r.subscriptions
	}
	var owing []*Subscription
	for _, s := range changed {
		if s.owed != nil {
			owing = append(owing, s)
		}
	}
	slices.SortStableFunc(owing, func(a, b *Subscription) int { return cmp.Compare(a.owed.serial, b.owed.serial) })
	r.owing = nil
	for _, s := range slices.Backward(slices.Compact(owing)) { // A SUBSCRIBE may name a filter twice.
		s.owed.next, r.owing = r.owing, s
	}
	r.placeBarrier()
}

// placeBarrier must follow every change of r.owing.
func (r *Reader) placeBarrier() {
	if r.overtaking = r.overtaking && r.owing != nil; r.owing == nil || r.overtaking {
		if r.order != nil {
			r.order.SetBarrier(nil)
		}
		return
	}
	if r.order == nil {
		r.order = new(session.Order[*topics.Feed])
	}
	before := r.owing.owed.Before
	if r.owing.owed.Covered != nil {
		before = r.owing.owed.Covered
	}
	r.order.SetBarrier(func(f *topics.Feed) int64 {
		p, _ := stored.Search(before, f.ID)
		return p.Offset
	})
	r.leaveLaggingTails()
}

// Overtake lets live messages pass the retained ones that are owed, while the coordinator loads those.
func (r *Reader) Overtake() {
	r.overtaking = true
	r.placeBarrier()
	r.Wake()
}

// Overtaking reports whether Overtake is in effect.
func (r *Reader) Overtaking() bool { return r.overtaking }

// StopOvertaking puts the barrier back, at the messages that are next. No retained message can then follow one that has replaced it.
func (r *Reader) StopOvertaking() {
	for s := r.owing; s != nil; s = s.owed.next {
		s.owed.Covered = make([]stored.Position, len(r.feeds))
		for i, f := range r.feeds {
			at := r.Position(f)
			if before, ok := stored.Search(s.owed.Before, f.ID); ok && before.Offset > at.Offset {
				at = before
			}
			s.owed.Covered[i] = at
		}
	}
	r.overtaking = false
	r.placeBarrier()
}

// Owing reports whether any subscription is owed retained messages.
func (r *Reader) Owing() bool { return r.owing != nil }

// RetainedDue returns the subscription whose retained messages are to be fetched now. It returns nil if none is owed any,
// or if the backlog that precedes them has not been passed to the sink yet.
func (r *Reader) RetainedDue() (*Subscription, *Owed) {
	beforeBarrier := func(c *cursor) bool { return !c.live && !r.order.Holds(c.feed, c.next) }
	if r.owing == nil || slices.ContainsFunc(r.cursors, beforeBarrier) {
		return nil, nil
	}
	return r.owing, r.owing.owed
}

// StillOwes reports whether a result of RetainedDue holds. It does not once the client has unsubscribed, or subscribed again.
func (r *Reader) StillOwes(s *Subscription, owed *Owed) bool { return s == r.owing && s.owed == owed }

// RetainedQueued records that the sink has queued a part of the messages that RetainedDue returned. from is the name at
// which they continue, or empty after the last. It reports whether that completed the subscription's retained messages.
func (r *Reader) RetainedQueued(s *Subscription, owed *Owed, from string) (complete bool) {
	owed.From = from
	if from != "" || !r.StillOwes(s, owed) {
		return false
	}
	s.owed, r.owing = nil, owed.next
	r.placeBarrier()
	return true
}
