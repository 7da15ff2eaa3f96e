package mqtt

import (
	"cmp"
	"hash/crc32"
	"slices"

	"millrace/meta/config"
	"millrace/mqtt/session"
)

// This file applies session.Order to a reader.

// owedRetained is the part of a new subscription's retained messages that is not yet queued.
type owedRetained struct {
	from   string
	before []position    // the barrier: later records arrive as live messages
	serial uint64        // of the SUBSCRIBE, on its loop
	next   *subscription // see linkOwing
}

// unsettled is the routing of a reader that is merging. No list of feeds has it.
const unsettled = 1

// routing returns a fingerprint of what decides the partition of a name in the reader's feeds: their topics, numbers of
// partitions and claims. It is never 0.
func (r *reader) routing() (sum int64) {
	for _, f := range r.feeds {
		if f.id.Partition == 0 && f.topic != nil {
			seed := crc32.ChecksumIEEE(f.id.Topic[:]) + uint32(len(f.topic.Partitions))
			sum ^= int64(crc32.Update(seed, crc32.IEEETable, []byte(f.topic.Configs[config.MQTTTopics])))
		}
	}
	return sum + unsettled + 1
}

// merge has the reader's present backlog delivered by timestamp.
func (r *reader) merge() {
	if len(r.subscriptions) == 0 || len(r.feeds) < 2 {
		return
	}
	if r.order == nil {
		r.order = new(session.Order[*feed])
	}
	r.order.Merge(r.loop.timestamp() + claimSlack.Milliseconds())
	r.leaveLaggingTails()
}

// leaveLaggingTails makes the reader scan where the order needs records that the tail has not delivered yet.
func (r *reader) leaveLaggingTails() {
	for _, f := range r.feeds {
		if at := r.position(f).Offset; at < r.order.Needs(f, f.end) {
			r.leaveTail(r.needCursor(f), at)
		}
	}
	r.wake()
}

// backlog yields the feeds in which the reader is behind, and its offsets there.
func (r *reader) backlog(yield func(*feed, int64) bool) {
	for _, c := range r.cursors {
		if !c.live && !yield(c.feed, c.next) {
			return
		}
	}
}

// linkOwing chains the subscriptions that wait for retained messages, and returns the one that has waited longest, or nil.
// A search for each in turn would hold up the loop for seconds after one SUBSCRIBE with thousands of filters.
func linkOwing(subscriptions []*subscription) (oldest *subscription) {
	var owing []*subscription
	for _, s := range subscriptions {
		if s.owed != nil {
			owing = append(owing, s)
		}
	}
	slices.SortStableFunc(owing, func(a, b *subscription) int { return cmp.Compare(a.owed.serial, b.owed.serial) })
	for _, s := range slices.Backward(slices.Compact(owing)) { // a SUBSCRIBE may name a filter twice
		s.owed.next, oldest = oldest, s
	}
	return oldest
}

// placeBarrier must follow every change of the subscription whose retained messages come next. s is nil if there is none.
func (r *reader) placeBarrier(s *subscription) {
	if s == nil {
		if r.order != nil {
			r.order.SetBarrier(nil)
		}
		return
	}
	if r.order == nil {
		r.order = new(session.Order[*feed])
	}
	before := s.owed.before
	r.order.SetBarrier(func(f *feed) int64 {
		p, _ := searchPosition(before, f.id)
		return p.Offset
	})
	r.leaveLaggingTails()
}

// atBarrier reports whether the backlog that precedes the owed retained messages is queued.
func (r *reader) atBarrier() bool {
	return !slices.ContainsFunc(r.cursors, func(c *cursor) bool { return !c.live && !r.order.Holds(c.feed, c.next) })
}
