package fanout

import (
	"slices"
	"strings"

	"millrace/mqtt/filter"
	"millrace/mqtt/mapping"
	"millrace/mqtt/session"
	"millrace/mqtt/stored"
	"millrace/mqtt/topics"
)

// QueueMax is how many deliveries a connection or an active shared group queues before its reader leaves the tail.
const QueueMax = 256

// Reader follows the feeds that its subscriptions need, and passes the matching messages to its Sink. It is meant to be a
// field of the sink, and must not be copied after Init.
type Reader struct {
	// Number is the number of the session, by which No Local recognizes the session's own messages.
	Number uint64

	router        *Router
	sink          Sink
	subscriptions []*Subscription
	feeds         []*topics.Feed               // Sorted, and possibly shared with other readers.
	cursors       []*cursor                    // Sorted by feed.
	order         *session.Order[*topics.Feed] // nil while it would admit everything
	overtaking    bool                         // See Overtake.
	owing         *Subscription                // The subscription whose retained messages are queued next, or nil.
	behind        int32                        // The number of cursors that are not live.
	turn          int32                        // The index of the cursor that scanned last.

	// The state of the current match.
	matched     uint64 // Router.names when one of the subscriptions last matched.
	admitted    uint64 // Router.records when the reader last took a record.
	granted     byte   // The highest QoS of the matching subscriptions.
	keepsRetain bool   // One of them has Retain As Published.

	woken, postponed bool
	keepsTurn        bool // The cursor at turn scans next as well; see CatchUp.
	offline          bool // The sink is an offline session's mailbox.
	index            bool // The sink is the retained index, which follows all open feeds without a subscription.
}

// Sink is the owner of a Reader.
type Sink interface {
	// Full reports whether the sink takes no message at present. The sink wakes its reader when that changes.
	Full() bool
	// Accept takes a message, which is valid during the call. flags are those of stored.Delivery. Accept must not read
	// records or change subscriptions.
	Accept(m *topics.Message, qos, flags byte)
	// Run does all the work that has become possible, which includes calling Reader.CatchUp.
	Run()
	// Overtaken reports that retention deleted records before the reader got to them.
	Overtaken(f *topics.Feed, records int64)
	// Truncated reports that a partition has lost its records from end on.
	Truncated(f *topics.Feed, end int64)
	// Backlog returns the number of deliveries that are queued, and of those that await their acknowledgement.
	Backlog() (queued, inflight int)
}

// NoQueue supplies the last three methods of Sink for a sink that has no subscriptions and queues nothing.
type NoQueue struct{}

// Overtaken implements Sink.
func (NoQueue) Overtaken(*topics.Feed, int64) {}

// Truncated implements Sink.
func (NoQueue) Truncated(*topics.Feed, int64) {}

// Backlog implements Sink.
func (NoQueue) Backlog() (queued, inflight int) { return 0, 0 }

// Init connects the reader to its router and its sink.
func (r *Reader) Init(router *Router, sink Sink) { r.router, r.sink = router, sink }

// InitOffline is Init for the reader of an offline session, which is only offered QoS 1 and 2 messages.
func (r *Reader) InitOffline(router *Router, sink Sink) {
	r.router, r.sink, r.offline = router, sink, true
}

// InitIndex is Init for the reader of the retained index. It also sets Router.Index.
func (r *Reader) InitIndex(router *Router, sink Sink) {
	r.router, r.sink, r.index = router, sink, true
	router.Index = r
}

// Sink returns the reader's sink.
func (r *Reader) Sink() Sink { return r.sink }

// Subscriptions returns the subscriptions in the order in which they were added.
func (r *Reader) Subscriptions() []*Subscription { return r.subscriptions }

// Feeds returns the sorted feeds that the reader follows. The caller must not modify them.
func (r *Reader) Feeds() []*topics.Feed { return r.feeds }

// Wake makes the sink run at the end of this turn.
func (r *Reader) Wake() {
	if !r.woken {
		r.woken = true
		r.router.loop.Wake(r)
	}
}

// RunWoken implements eventloop.Runner.
func (r *Reader) RunWoken() {
	r.woken = false
	r.sink.Run()
}

// Add adds a subscription. AttachAt must follow, so that the reader follows the feeds that the subscription needs.
func (r *Reader) Add(s *Subscription) {
	s.reader, r.subscriptions = r, append(r.subscriptions, s)
	r.count(s, 1)
	if tree := r.tree(s); tree != nil {
		tree.Add(s.Filter, s)
	}
}

// Remove removes the subscription at an index of Subscriptions.
func (r *Reader) Remove(i int) {
	s := r.subscriptions[i]
	r.subscriptions = slices.Delete(r.subscriptions, i, i+1)
	r.count(s, -1)
	if tree := r.tree(s); tree != nil {
		tree.Remove(s.Filter, s)
	}
}

// tree returns the tree in which the router looks up a subscription, or nil if it does not need to.
func (r *Reader) tree(s *Subscription) *filter.Tree[*Subscription] {
	switch {
	case r.offline && s.queues():
		return &r.router.offline
	case !r.offline && s.Share == nil:
		return &r.router.online
	}
	return nil
}

func (r *Reader) count(s *Subscription, n int) {
	x := r.router
	if strings.HasPrefix(s.Filter, mapping.KafkaPrefix) {
		x.kafkaCount += n
		if r.offline {
			x.viaKafka[r] = struct{}{} // An offline reader keeps its subscriptions until Close.
		}
	}
	if !r.offline {
		x.onlineCount += int64(n)
		x.loop.Metrics.Subscriptions.Add(int64(n))
	} else if s.queues() {
		x.offlineCount += n
	}
}

// Close removes all subscriptions and stops following all feeds.
func (r *Reader) Close() {
	for len(r.subscriptions) > 0 {
		r.Remove(len(r.subscriptions) - 1)
	}
	r.setFeeds(nil, nil)
	delete(r.router.readers, r)
	delete(r.router.viaKafka, r)
	if r.router.Index == r {
		r.router.Index = nil
	}
}

// attach makes the reader follow the feeds that its subscriptions need now. start gives its position in each new one.
func (r *Reader) attach(start func(*topics.Feed) stored.Position) {
	x := r.router
	if !r.offline {
		x.readers[r] = struct{}{}
	}
	if r.index {
		r.setFeeds(x.catalog.Open, start)
	} else {
		r.setFeeds(topics.FeedsOf(x.catalog, r.subscriptions), start)
	}
	r.Wake()
}

// Reattach makes the reader stop following the feeds that it no longer needs after Remove.
func (r *Reader) Reattach() {
	r.attach(func(f *topics.Feed) stored.Position { return f.Since(r.router.loop.Millis()) })
}

// AttachAt makes newly added subscriptions begin at ends, the result of topics.Catalog.FindEnds. Where the reader is
// already past an end, it raises that element of ends to where the subscriptions actually begin.
func (r *Reader) AttachAt(ends []stored.Position, added []*Subscription) {
	x := r.router
	var since []stored.Position
	for i, end := range ends {
		f := x.catalog.Feed(end.Shard)
		if !f.In(r.feeds) || end.Offset < 0 {
			continue
		}
		if at := r.Position(f).Offset; at < end.Offset {
			since = append(since, end)
		} else {
			ends[i].Offset = at
		}
	}
	for _, s := range added {
		s.since = since
	}
	isNew := func(f *topics.Feed) bool { return !f.In(r.feeds) }
	if !slices.ContainsFunc(topics.FeedsOf(x.catalog, added), isNew) && len(r.feeds) > 0 {
		return
	}
	r.attach(func(f *topics.Feed) stored.Position {
		if end, ok := stored.Search(ends, f.ID); ok {
			return end
		}
		return f.Since(x.loop.Millis())
	})
}

// offer passes a matching message to the sink. A reader at the tail that cannot take it leaves the tail at that record.
func (r *Reader) offer(m *topics.Message, scanning bool) {
	x, c := r.router, r.cursor(m.Feed)
	if c == nil && !m.Feed.In(r.feeds) || c != nil && !scanning && (!c.live || m.Offset < c.next) {
		return
	}
	// A record can have two names. Taking it under one and leaving the tail at the other would deliver the first twice.
	if !scanning && r.admitted != x.records && r.sink.Full() {
		r.leaveTail(r.needCursor(m.Feed), m.Offset)
		r.Wake()
		return
	}
	r.admitted = x.records
	qos, flags := min(m.QoS, r.granted), byte(0)
	if m.Retain && r.keepsRetain {
		flags |= stored.FlagRetain
	}
	if m.ViaKafka {
		flags |= stored.FlagViaKafka
	}
	switch {
	case qos == 0 && (r.offline || c != nil && m.Offset < c.present):
	case r.order == nil || r.order.Admits(m.Feed, m.Offset, m.TimestampDelta):
		x.accepted++
		r.sink.Accept(m, qos, flags)
	case scanning:
		x.refused = true
	default:
		r.leaveTail(r.needCursor(m.Feed), m.Offset)
		r.Wake()
	}
}

// Owes reports whether any subscription with QoS 1 or 2 can match records of a feed, so that skipping some may lose a
// message that the session is owed.
func (r *Reader) Owes(f *topics.Feed) bool {
	return slices.ContainsFunc(r.subscriptions, func(s *Subscription) bool {
		topic, viaKafka := mapping.KafkaTopic(s.Filter)
		return s.queues() && (viaKafka && topic == f.Topic.Name || !viaKafka && f.IsOpen)
	})
}

// truncate lowers all of the reader's positions in a feed to end.
func (r *Reader) truncate(f *topics.Feed, end int64) {
	if c := r.cursor(f); c != nil {
		c.next, c.present = min(c.next, end), min(c.present, end)
	}
	r.sink.Truncated(f, end)
	lower := func(list []stored.Position) {
		for i, p := range list {
			if p.Shard == f.ID {
				list[i].Offset = min(p.Offset, end)
			}
		}
	}
	for _, s := range r.subscriptions {
		lower(s.since)
		if s.owed != nil {
			lower(s.owed.Before)
		}
	}
}
