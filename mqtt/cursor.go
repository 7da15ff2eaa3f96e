package mqtt

import (
	"bytes"
	"cmp"
	"slices"

	"millrace/engine/model"
	"millrace/node/partition"
)

// cursor is a reader's place in one feed. A live cursor gets its records from the tail, and any other by scanning. A
// reader that is exactly at the tail needs none, so an idle client costs the same however many partitions it follows.
type cursor struct {
	feed    *feed
	next    int64 // as position.Offset; of a live cursor, only a lower bound
	present int64 // QoS 0 messages below it were published while the client was away
	epoch   int32 // of next, until located
	located bool
	live    bool
	loading bool
	dropped bool
}

func compareShards(a, b model.ShardID) int {
	return cmp.Or(bytes.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Partition, b.Partition))
}

func compareFeeds(a, b *feed) int {
	if a == b {
		return 0
	}
	return compareShards(a.id, b.id)
}

// searchPosition is findPosition for a list in the order of feeds.
func searchPosition(list []position, id model.ShardID) (position, bool) {
	if i, ok := slices.BinarySearchFunc(list, id, func(p position, id model.ShardID) int { return compareShards(p.Shard, id) }); ok {
		return list[i], true
	}
	return position{}, false
}

func hasFeed(sorted []*feed, f *feed) bool {
	if i := int(f.id.Partition); i < len(sorted) && sorted[i] == f {
		return true
	}
	_, ok := slices.BinarySearchFunc(sorted, f, compareFeeds)
	return ok
}

func (r *reader) searchCursor(f *feed) (int, bool) {
	return slices.BinarySearchFunc(r.cursors, f, func(c *cursor, f *feed) int { return compareFeeds(c.feed, f) })
}

// cursor returns nil if the reader is at the feed's tail or does not follow it.
func (r *reader) cursor(f *feed) *cursor {
	if i, ok := r.searchCursor(f); ok {
		return r.cursors[i]
	}
	return nil
}

// needCursor returns the cursor in a feed that the reader follows, making one if it is at the tail.
func (r *reader) needCursor(f *feed) *cursor {
	i, ok := r.searchCursor(f)
	if !ok {
		r.cursors = slices.Insert(r.cursors, i, &cursor{feed: f, next: f.next, located: true, live: true})
	}
	return r.cursors[i]
}

// dropIdleCursors frees the cursors that say no more than that the reader is at the tail.
func (r *reader) dropIdleCursors() {
	r.cursors = slices.DeleteFunc(r.cursors, func(c *cursor) bool { return c.live && max(c.next, c.present) <= c.feed.next })
	if len(r.cursors) <= cap(r.cursors)/4 {
		r.cursors = append([]*cursor(nil), r.cursors...)
	}
}

// position returns the next record to examine in a feed that the reader follows.
func (r *reader) position(f *feed) position {
	switch c := r.cursor(f); {
	case c == nil:
		return position{f.id, f.next, f.epoch}
	case c.live:
		return position{f.id, max(c.next, f.next), f.epoch}
	case c.located:
		return position{f.id, c.next, f.epoch}
	default:
		return position{f.id, c.next, c.epoch}
	}
}

// setFeeds makes the reader follow a sorted list of feeds, which it keeps. start places it in the new ones.
func (r *reader) setFeeds(feeds []*feed, start func(*feed) position) {
	old := r.feeds
	r.feeds = feeds
	if slices.Equal(old, feeds) {
		return
	}
	for _, f := range old {
		if hasFeed(feeds, f) {
			continue
		}
		c := r.cursor(f)
		if c == nil || c.live {
			f.live--
		} else {
			r.behind--
		}
		if c != nil {
			c.dropped = true
		}
	}
	r.cursors = slices.DeleteFunc(r.cursors, func(c *cursor) bool { return c.dropped })
	for _, f := range feeds {
		if !hasFeed(old, f) {
			r.begin(f, start(f))
		}
	}
}

func (r *reader) begin(f *feed, p position) {
	// A running tail keeps the epoch current, and within one epoch nothing is truncated.
	located := p.Offset >= 0 && f.epoch >= 0 && (p.Epoch < 0 || p.Epoch == f.epoch && f.live > 0 && p.Offset <= f.end)
	if located && f.live > 0 && p.Offset == f.next && f.next >= f.end {
		f.live++
		return
	}
	i, _ := r.searchCursor(f)
	r.cursors = slices.Insert(r.cursors, i, &cursor{feed: f, next: p.Offset, epoch: p.Epoch, located: located})
	r.behind++
}

func (r *reader) leaveTail(c *cursor, next int64) {
	c.next = next
	if c.live {
		c.live = false
		c.feed.live--
		r.behind++
	}
}

// joinTail makes a cursor live if it has caught up. The first one starts the tail.
func (r *reader) joinTail(c *cursor) bool {
	f := c.feed
	if c.next < r.order.Needs(f, f.end) {
		return false
	}
	if f.live == 0 && c.next >= f.end {
		f.next = c.next
		r.loop.later(f.tail)
	} else if f.live == 0 || c.next < f.next {
		return false
	}
	c.live = true
	f.live++
	r.behind--
	return true
}

// locate reports whether the leader has confirmed a cursor's position. If not, it asks, and wakes the reader later.
func (r *reader) locate(c *cursor) bool {
	if c.located || c.loading {
		return c.located
	}
	c.loading = true
	c.feed.locate(r.position(c.feed), &c.dropped, func(found partition.Location, err error) {
		r.wake()
		if err != nil || c.dropped {
			return
		}
		c.feed.note(found.HighWatermark, found.LeaderEpoch)
		if found.Offset < c.next {
			r.truncate(c.feed, found.Offset)
		}
		c.next, c.located, c.loading = found.Offset, true, false
	})
	return false
}

// reached reports whether the reader has seen all records below the positions, in the feeds that it follows.
func (r *reader) reached(positions []position) bool {
	return !slices.ContainsFunc(positions, func(p position) bool {
		if p.Offset <= 0 {
			return false
		}
		f := r.loop.feed(p.Shard)
		c := r.cursor(f)
		return c != nil && !c.located || hasFeed(r.feeds, f) && r.position(f).Offset < p.Offset
	})
}

// progress returns a number that changes when the reader moves.
func (r *reader) progress() (sum int64) {
	for _, f := range r.feeds {
		sum += r.position(f).Offset + 1
	}
	return sum
}
