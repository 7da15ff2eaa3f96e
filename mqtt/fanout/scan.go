package fanout

import (
	"math"

	"millrace/engine/model"
	"millrace/mqtt/eventloop"
	"millrace/mqtt/filter"
	"millrace/mqtt/mapping"
	"millrace/mqtt/stored"
	"millrace/mqtt/topics"
	"millrace/node/partition"
)

// stepRecords is how many scanned records count as one page against eventloop.TurnPagesMax.
const stepRecords = 512

// CatchUp scans the feeds in which the reader is behind, until the sink is full or the reader has to wait.
//
// The feeds take turns, and a turn ends when the sink is full. But a feed keeps its turn to the end of the packed append in which that
// began. Otherwise a sink that takes a few records at a time would have an append decompressed for each turn, once the appends of all
// feeds do not fit their cache together.
func (r *Reader) CatchUp() {
	if len(r.cursors) == 0 && r.order == nil {
		return
	}
	for more := true; more; more = r.order.Advance(r.Behind) {
		for i := 0; i < len(r.cursors) && r.behind > 0 && !r.sink.Full(); i++ {
			if !r.keepsTurn {
				r.turn++
			}
			r.turn %= int32(len(r.cursors))
			r.keepsTurn = false
			if c := r.cursors[r.turn]; r.locate(c) && !c.live && !c.loading {
				r.scan(c)
			}
		}
	}
	r.dropIdleCursors()
	if r.order.Idle() {
		r.order = nil
	}
}

func (r *Reader) scan(c *cursor) {
	x, f := r.router, c.feed
	if r.joinTail(c) || r.order.Waits(f, c.next) {
		return
	}
	q := r.query(c)
	turnEnd := int64(-1)
	for c.next = f.Skip(c.next, q); !r.joinTail(c) && r.MayScan(); c.next = f.Skip(c.next, q) {
		p := r.page(f, c.next, &c.loading)
		if p == nil {
			return
		}
		if c.next < p.LogStart && len(r.subscriptions) > 0 && f.Topic != nil {
			r.sink.Overtaken(f, p.LogStart-c.next)
		}
		if turnEnd < 0 {
			turnEnd = p.PackedEnd
		}

		records, accepted := x.records, x.accepted
		finished := r.scanPage(c, p)
		x.loop.Metrics.Scanned.Add(int64(x.records - records))
		if !finished {
			r.keepsTurn = r.sink.Full() && c.next < turnEnd
			return
		}
		// Summaries would only slow down a reader that wants a large part of the records.
		if q != nil && 4*(x.accepted-accepted) <= x.records-records {
			f.Summarize(p)
		}
	}
}

// scanPage reports whether the cursor got to the end of the page.
func (r *Reader) scanPage(c *cursor, p *topics.Page) bool {
	x, record := r.router, &r.router.record
	for rest, n := p.From(c.next), 1; partition.NextRecord(&rest, record); n++ {
		c.next = record.Offset
		if r.sink.Full() || n%stepRecords == 0 && !r.MayScan() {
			return false
		}
		x.refused = false
		x.route(c.feed, record, r)
		if x.refused {
			return false
		}
	}
	c.next = p.Next
	return true
}

// query returns what a cursor looks for in the feed's summaries, or nil if they are of no use to it.
func (r *Reader) query(c *cursor) *topics.Query {
	f := c.feed
	if f.End-c.next <= topics.SummaryRecords || len(r.subscriptions) == 0 {
		return nil
	}
	q, away := &topics.Query{End: math.MaxInt64}, c.next < c.present
	if away {
		q.End = c.present
	}
	for _, s := range r.subscriptions {
		topic, viaKafka := mapping.KafkaTopic(s.Filter)
		otherTopic := viaKafka && (f.Topic == nil || topic != f.Topic.Name)
		if s.Share != nil || (away || r.offline) && !s.queues() || otherTopic {
			continue
		}
		keys := filter.AppendKeys(nil, s.Filter)
		if viaKafka || len(keys) == 0 {
			return nil
		}
		q.Filters = append(q.Filters, keys)
	}
	return q
}

// MayScan reports whether the reader may read another page in this turn. If not, its sink runs again in a later turn.
func (r *Reader) MayScan() bool {
	x := r.router
	x.turnPages++
	if x.turnPages <= eventloop.TurnPagesMax {
		return true
	}
	if x.turnPages == eventloop.TurnPagesMax+1 {
		x.loop.Post(x.resumeScans)
	}
	if !r.postponed {
		r.postponed = true
		x.postponed.Push(r)
	}
	return false
}

func (x *Router) resumeScans() {
	for x.turnPages = 0; x.turnPages <= eventloop.TurnPagesMax && x.postponed.Len() > 0; {
		r := x.postponed.Take(0)
		r.postponed = false
		r.sink.Run()
	}
}

// page returns the page that covers a committed offset, which is valid until the next call. If the page has to be
// fetched, it returns nil and sets *loading. It later clears *loading and runs the sink.
func (r *Reader) page(f *topics.Feed, offset int64, loading *bool) *topics.Page {
	if p := f.TryPage(offset); p != nil {
		return p
	}
	*loading = true
	f.FetchPage(offset, func() {
		*loading = false
		r.sink.Run()
	})
	return nil
}

// Read returns the record at a committed offset if it is Found. The record is valid until the router reads another. With
// Pending, Read sets *loading, and later clears it and runs the sink.
func (r *Reader) Read(f *topics.Feed, offset int64, loading *bool) (*model.Record, stored.Presence) {
	p, record := r.page(f, offset, loading), &r.router.record
	if p == nil {
		return nil, stored.Pending
	}
	if rest := p.From(offset); partition.NextRecord(&rest, record) && record.Offset == offset {
		return record, stored.Found
	}
	if offset < p.LogStart {
		return nil, stored.Deleted
	}
	return nil, stored.Absent
}
