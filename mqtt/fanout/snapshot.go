package fanout

import (
	"millrace/mqtt/stored"
	"millrace/mqtt/topics"
)

// Snapshot returns the reader's positions and the given subscriptions of it, in stored form. The sink adds its deliveries.
func (r *Reader) Snapshot(subscriptions []*Subscription) *stored.State {
	s := &stored.State{SavedAt: r.router.loop.Millis(), Routing: r.routing()}
	if r.order.Merging() {
		s.Routing = unsettled
	}
	for _, f := range r.feeds {
		if p := r.Position(f); p.Offset != 0 || f.ID.Partition == 0 { // topics.Feed.Resume infers the others.
			s.Positions = append(s.Positions, p)
		}
	}
	s.Subscriptions = make([]stored.Subscription, len(subscriptions))
	for i, sub := range subscriptions {
		if r.Reached(sub.since) {
			sub.since = nil
		}
		s.Subscriptions[i] = stored.Subscription{Filter: sub.Filter, Options: sub.Options, ID: sub.ID, Since: sub.since}
		if sub.owed != nil {
			s.Subscriptions[i].OwedRetained, s.Subscriptions[i].RetainedFrom = true, sub.owed.From
		}
	}
	return s
}

// Restore makes a new reader continue from a stored state; the sink restores the deliveries. For a returning client, ends
// are the current log ends, below which it is owed no QoS 0 messages. Otherwise ends is nil. LinkOwing must follow if the
// subscriptions can be owed retained messages.
func (r *Reader) Restore(s *stored.State, claims stored.ClaimTimes, ends []stored.Position) {
	for _, from := range s.Subscriptions {
		sub := NewSubscription(from.Filter, from.Options, from.ID)
		sub.since = from.Since
		if from.OwedRetained {
			sub.owed = &Owed{From: from.RetainedFrom}
		}
		r.Add(sub)
	}
	queues := s.Queues()
	r.attach(func(f *topics.Feed) stored.Position {
		if end, ok := stored.Search(ends, f.ID); ok && !queues {
			return end
		}
		return f.Resume(s, claims)
	})
	for _, c := range r.cursors {
		end, _ := stored.Search(ends, c.feed.ID)
		c.present = end.Offset
	}
	for _, sub := range r.subscriptions {
		if sub.owed != nil {
			sub.owed.Before = r.beginning(sub)
		}
	}
	// A state without a routing comes from an earlier release. Then only a changed number of partitions shows a move.
	if r.behind > 0 && s.Routing != r.routing() && (s.Routing != 0 || len(s.Positions) != len(r.feeds)) {
		r.merge()
	}
}

// beginning returns the positions of the first records that a subscription may still be offered.
func (r *Reader) beginning(s *Subscription) (list []stored.Position) {
	for _, f := range r.feeds {
		p := r.Position(f)
		if since, ok := stored.Search(s.since, f.ID); ok && since.Offset > p.Offset {
			p = since
		}
		list = append(list, p)
	}
	return list
}
