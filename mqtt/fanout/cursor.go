package fanout

import (
	"slices"

	"millrace/mqtt/stored"
	"millrace/mqtt/topics"
	"millrace/node/partition"
)

// cursor is a reader's position in one feed. A live cursor gets its records from the tail, and any other by scanning. A
// reader that is exactly at the tail needs no cursor, so an idle client costs the same however many partitions it follows.
type cursor struct {
	feed    *topics.Feed
	next    int64 // The next offset, as in stored.Position. For a live cursor it is only a lower bound.
	present int64 // QoS 0 messages below this offset were published while the client was offline.
	epoch   int32 // The leader epoch of next, until the cursor is located.
	located bool  // The leader has confirmed next.
	live    bool
	loading bool // The cursor waits for the leader or for a page.
	dropped bool // The reader no longer follows the feed.
}

func (r *Reader) searchCursor(f *topics.Feed) (int, bool) {
	return slices.BinarySearchFunc(r.cursors, f, func(c *cursor, f *topics.Feed) int { return topics.CompareFeeds(c.feed, f) })
}

// cursor returns the cursor in a feed, or nil if the reader is at the feed's tail or does not follow it.
func (r *Reader) cursor(f *topics.Feed) *cursor {
	if i, ok := r.searchCursor(f); ok {
		return r.cursors[i]
	}
	return nil
}

// needCursor returns the cursor in a feed that the reader follows, creating one if the reader is at the tail.
func (r *Reader) needCursor(f *topics.Feed) *cursor {
	i, ok := r.searchCursor(f)
	if !ok {
		r.cursors = slices.Insert(r.cursors, i, &cursor{feed: f, next: f.Next, located: true, live: true})
	}
	return r.cursors[i]
}

// dropIdleCursors frees the cursors that only say that the reader is at the tail.
func (r *Reader) dropIdleCursors() {
	r.cursors = slices.DeleteFunc(r.cursors, func(c *cursor) bool { return c.live && max(c.next, c.present) <= c.feed.Next })
	if len(r.cursors) <= cap(r.cursors)/4 {
		r.cursors = append([]*cursor(nil), r.cursors...)
	}
}

// Position returns the position of the next record to examine in a feed that the reader follows.
func (r *Reader) Position(f *topics.Feed) stored.Position {
	p := stored.Position{Shard: f.ID, Offset: f.Next, Epoch: f.Epoch}
	switch c := r.cursor(f); {
	case c == nil:
	case c.live:
		p.Offset = max(c.next, f.Next)
	case c.located:
		p.Offset = c.next
	default:
		p.Offset, p.Epoch = c.next, c.epoch
	}
	return p
}

// setFeeds makes the reader follow a sorted list of feeds, which it keeps. start gives its position in each new one.
func (r *Reader) setFeeds(feeds []*topics.Feed, start func(*topics.Feed) stored.Position) {
	old := r.feeds
	r.feeds = feeds
	if slices.Equal(old, feeds) {
		return
	}
	for _, f := range old {
		if f.In(feeds) {
			continue
		}
		c := r.cursor(f)
		if c == nil || c.live {
			f.Live--
		} else {
			r.behind--
		}
		if c != nil {
			c.dropped = true
		}
	}
	r.cursors = slices.DeleteFunc(r.cursors, func(c *cursor) bool { return c.dropped })
	for _, f := range feeds {
		if !f.In(old) {
			r.begin(f, start(f))
		}
	}
}

func (r *Reader) begin(f *topics.Feed, p stored.Position) {
	// The leader need not be asked while the tail runs: it keeps the epoch current, and within an epoch nothing is truncated.
	located := p.Offset >= 0 && f.Epoch >= 0 && (p.Epoch < 0 || p.Epoch == f.Epoch && f.Live > 0 && p.Offset <= f.End)
	if located && f.Live > 0 && p.Offset == f.Next && f.Next >= f.End {
		f.Live++
		return
	}
	i, _ := r.searchCursor(f)
	r.cursors = slices.Insert(r.cursors, i, &cursor{feed: f, next: p.Offset, epoch: p.Epoch, located: located})
	r.behind++
}

func (r *Reader) leaveTail(c *cursor, next int64) {
	c.next = next
	if c.live {
		c.live = false
		c.feed.Live--
		r.behind++
	}
}

// joinTail makes a cursor live if it has caught up, and reports whether it did. The first live cursor starts the tail.
func (r *Reader) joinTail(c *cursor) bool {
	f := c.feed
	if c.next < r.order.Needs(f, f.End) {
		return false
	}
	if f.Live == 0 && c.next >= f.End {
		f.Next = c.next
		r.router.loop.Later(f.Tail)
	} else if f.Live == 0 || c.next < f.Next {
		return false
	}
	c.live = true
	f.Live++
	r.behind--
	return true
}

// Located reports whether the leader has confirmed the reader's position in a feed. Until then, a truncation may have
// given the offsets that the sink has queued to other records.
func (r *Reader) Located(f *topics.Feed) bool {
	c := r.cursor(f)
	return c == nil || c.located
}

// Locate is like Located, but if the position is unconfirmed it also asks the leader, and wakes the reader later.
func (r *Reader) Locate(f *topics.Feed) bool {
	c := r.cursor(f)
	return c == nil || r.locate(c)
}

func (r *Reader) locate(c *cursor) bool {
	if c.located || c.loading {
		return c.located
	}
	c.loading = true
	c.feed.Locate(r.Position(c.feed), &c.dropped, func(found partition.Location, err error) {
		r.Wake()
		if err != nil || c.dropped {
			return
		}
		c.feed.Note(found.HighWatermark, found.LeaderEpoch)
		if found.Offset < c.next {
			r.truncate(c.feed, found.Offset)
		}
		c.next, c.located, c.loading = found.Offset, true, false
	})
	return false
}

// Rewind makes the reader read a feed again from its start, and returns the offset at which it was. It does nothing and
// returns false while the reader waits for the leader or for a page.
func (r *Reader) Rewind(f *topics.Feed) (was int64, ok bool) {
	c := r.needCursor(f)
	if !r.locate(c) || c.loading {
		return 0, false
	}
	was = r.Position(f).Offset
	r.leaveTail(c, 0)
	r.Wake()
	return was, true
}

// SkipTo moves a reader that is behind in a feed forward to an offset, but not beyond the end of the log.
func (r *Reader) SkipTo(f *topics.Feed, offset int64) {
	if c := r.cursor(f); c != nil && !c.live {
		c.next = max(c.next, min(offset, f.End))
	}
}

// Reached reports whether the reader has examined all records below the positions, in the feeds that it follows.
func (r *Reader) Reached(positions []stored.Position) bool {
	return !slices.ContainsFunc(positions, func(p stored.Position) bool {
		if p.Offset <= 0 {
			return false
		}
		f := r.router.catalog.Feed(p.Shard)
		return !r.Located(f) || f.In(r.feeds) && r.Position(f).Offset < p.Offset
	})
}

// AtTails reports whether the reader is at the tail of every feed that it follows.
func (r *Reader) AtTails() bool { return r.behind == 0 }

// CaughtUp reports whether the reader is AtTails, and holds no messages back for the sake of their order.
func (r *Reader) CaughtUp() bool { return r.behind == 0 && r.order.Idle() }

// Behind yields the feeds in which the reader is not at the tail, with its next offset in each.
func (r *Reader) Behind(yield func(*topics.Feed, int64) bool) {
	for _, c := range r.cursors {
		if !c.live && !yield(c.feed, c.next) {
			return
		}
	}
}

// CursorBytes returns the memory of the reader's positions in the feeds in which it is not at the tail.
func (r *Reader) CursorBytes() int { return 32*len(r.cursors) + 8*cap(r.cursors) }

// Lag returns the number of records that the reader has yet to examine.
func (r *Reader) Lag() (records int64) {
	for i := 0; r.behind > 0 && i < len(r.cursors); i++ {
		if c := r.cursors[i]; !c.live && c.next >= 0 {
			e := c.feed.Extent()
			records += max(e.End-max(c.next, e.Start), 0)
		}
	}
	return records
}

// Progress returns a number that changes when the reader moves.
func (r *Reader) Progress() (sum int64) {
	for _, f := range r.feeds {
		sum += r.Position(f).Offset + 1
	}
	return sum
}
