package fanout

import (
	"iter"
	"slices"

	"millrace/engine/model"
	"millrace/internal/fifo"
	"millrace/meta/cluster"
	"millrace/mqtt/eventloop"
	"millrace/mqtt/filter"
	"millrace/mqtt/packet"
	"millrace/mqtt/stored"
	"millrace/mqtt/topics"
	"millrace/node/partition"
)

// A subscriber skips QoS 0 messages that are both this many records behind the end of the log and this old.
const (
	staleRecords = 100_000
	staleMillis  = 10_000
)

// Router matches the records of one loop's feeds against the subscriptions on that loop. It implements topics.Readers.
type Router struct {
	// Index is the reader of the retained index if the coordinator runs on this loop, and nil otherwise. It is offered
	// the records that affect retained messages.
	Index *Reader
	// OfflineReaders yields the readers of offline sessions if the coordinator runs on this loop, and is nil otherwise.
	// They are kept apart from the others because they are too many for the loop's periodic work.
	OfflineReaders iter.Seq[*Reader]

	loop    *eventloop.Loop
	catalog *topics.Catalog
	guarded bool // There is an authorizer.

	readers         map[*Reader]struct{} // All attached readers except the offline ones.
	viaKafka        map[*Reader]struct{} // The offline readers that have a $kafka/ subscription.
	online, offline filter.Tree[*Subscription]
	onlineCount     int64             // The subscriptions of readers that are not offline, including shared ones.
	offlineCount    int               // The entries of the offline tree.
	kafkaCount      int               // The subscriptions whose filter begins with $kafka/.
	retainedSerial  uint64            // Counts the subscriptions that were owed retained messages.
	routings        map[*Reader]int64 // During a change of the topics, the old routing of each reader that is behind.
	openDiffers     bool              // That change affects the open topics.

	turnPages int                 // The pages scanned in this turn.
	postponed fifo.Queue[*Reader] // The readers that continue scanning in a later turn.

	// These count the records and names that were matched, and the messages that sinks accepted. A Reader stores the first
	// two to recognize that it is offered the same record or name again.
	records, names, accepted uint64
	refused                  bool // The scanning reader must stay at the current record.

	// Scratch space.
	record  model.Record
	message topics.Message
	matches []*Subscription
	matched []*Reader
}

// NewRouter returns the router of a loop.
func NewRouter(loop *eventloop.Loop, catalog *topics.Catalog) *Router {
	return &Router{
		loop: loop, catalog: catalog, guarded: loop.Node.Config.Access.Authorizer,
		readers: map[*Reader]struct{}{}, viaKafka: map[*Reader]struct{}{},
	}
}

// Readers yields the attached readers, except those of offline sessions.
func (x *Router) Readers(yield func(*Reader) bool) {
	for r := range x.readers {
		if !yield(r) {
			return
		}
	}
}

func (x *Router) allReaders(yield func(*Reader) bool) {
	for r := range x.readers {
		if !yield(r) {
			return
		}
	}
	if x.OfflineReaders != nil {
		x.OfflineReaders(yield)
	}
}

// affectedReaders yields the readers that the current change of the topics may concern. Most offline readers only follow the
// open topics, and creating another topic must not cost time for each of them.
func (x *Router) affectedReaders(yield func(*Reader) bool) {
	if x.openDiffers {
		x.allReaders(yield)
		return
	}
	for _, set := range [...]map[*Reader]struct{}{x.readers, x.viaKafka} {
		for r := range set {
			if !yield(r) {
				return
			}
		}
	}
}

// Deliver implements topics.Readers.
func (x *Router) Deliver(f *topics.Feed, records []byte) {
	for partition.NextRecord(&records, &x.record) {
		x.route(f, &x.record, nil)
	}
}

// Overtake implements topics.Readers.
func (x *Router) Overtake(f *topics.Feed, start int64) {
	for r := range x.allReaders {
		c := r.cursor(f)
		atTail := len(r.subscriptions) > 0 && f.In(r.feeds) && (c == nil || c.live)
		if atTail && r.Position(f).Offset < start {
			r.sink.Overtaken(f, start-r.Position(f).Offset)
		}
	}
}

// Truncate implements topics.Readers.
func (x *Router) Truncate(f *topics.Feed, end int64) {
	for r := range x.allReaders {
		r.truncate(f, end)
	}
}

// BeforeTopicsChange must be called as topics.Observer describes, and be followed by AfterTopicsChange.
func (x *Router) BeforeTopicsChange(old *cluster.Image) {
	x.routings, x.openDiffers = map[*Reader]int64{}, x.catalog.OpenDiffers(old)
	for r := range x.affectedReaders {
		if r.behind > 0 {
			x.routings[r] = r.routing()
		}
	}
}

// AfterTopicsChange makes all readers follow the partitions that their subscriptions need now.
func (x *Router) AfterTopicsChange(old *cluster.Image) {
	since := x.loop.Clock.Millis(x.loop.Ticked)
	if x.loop.Node.Clustered() {
		since -= topics.ClaimSlack.Milliseconds()
	}
	for r := range x.affectedReaders {
		r.attach(func(f *topics.Feed) stored.Position {
			if _, existed := old.Partition(f.ID); existed != nil {
				return f.At(-since)
			}
			return f.At(0)
		})
		if was, behind := x.routings[r]; behind && was != r.routing() {
			r.merge()
			r.refreshEnds()
		}
	}
	x.routings = nil
}

// route offers a record to the readers at the tail or, if only is not nil, to that scanning reader.
func (x *Router) route(f *topics.Feed, record *model.Record, only *Reader) {
	m := &x.message
	m.Load(f, record)
	x.records++
	if f.IsOpen {
		if x.guarded && m.Name != nil && !m.Belongs() {
			m.Name = nil
		}
		if index := x.Index; index != nil && (only == nil || only == index) && (m.Name == nil || m.Retain || f.IsTable()) {
			index.offer(m, only != nil)
		}
		if m.Name != nil {
			x.match(m, only)
		}
	}
	if x.kafkaCount > 0 {
		m.NameViaKafka()
		x.match(m, only)
	}
}

// match offers a message once to each reader, however many of its subscriptions match.
func (x *Router) match(m *topics.Message, only *Reader) {
	x.names++
	x.matched = x.matched[:0]
	matches := x.Matching(m.Name, only)
	if only == nil && m.QoS > 0 && x.offlineCount > 0 {
		matches = x.offline.AppendMatches(matches, m.Name)
		x.matches = matches
	}
	for _, s := range matches {
		if !s.Wants(m) {
			continue
		}
		r := s.reader
		if r.matched != x.names {
			r.matched, r.granted, r.keepsRetain = x.names, 0, false
			x.matched = append(x.matched, r)
		}
		r.granted = max(r.granted, s.Options.QoS())
		r.keepsRetain = r.keepsRetain || s.Options&packet.RetainAsPublished != 0
	}
	for _, r := range x.matched {
		r.offer(m, only != nil)
	}
}

// Matching returns the unshared subscriptions that match a name: those of one reader or, if only is nil, those of all
// readers that are not offline. The result is valid until the next call, or until the next record is routed.
func (x *Router) Matching(name []byte, only *Reader) []*Subscription {
	matches, tree := x.matches[:0], &x.online
	if only != nil && only.offline {
		tree = &x.offline
	}
	if only != nil && len(only.subscriptions) <= 32 {
		for _, s := range only.subscriptions {
			if s.Share == nil && filter.Match(s.Filter, name) {
				matches = append(matches, s)
			}
		}
	} else {
		matches = tree.AppendMatches(matches, name)
		if only != nil {
			matches = slices.DeleteFunc(matches, func(s *Subscription) bool { return s.reader != only })
		}
	}
	x.matches = matches
	return matches
}

// Unheard reports whether it is certain, from this loop alone, that no session subscribes to a name.
func (x *Router) Unheard(name []byte) bool {
	m := &x.loop.Metrics
	if x.loop.Node.Clustered() || m.Offline.Load() != 0 || m.Subscriptions.Load() != x.onlineCount {
		return false
	}
	return x.kafkaCount == 0 && name[0] != '$' && len(x.Matching(name, nil)) == 0
}

// SkipsStale reports whether a delivery with the given QoS is dropped so that a slow subscriber can catch up, and counts
// it if so.
func (x *Router) SkipsStale(m *topics.Message, qos byte) bool {
	stale := qos == 0 && m.Feed.End-m.Offset > staleRecords && x.loop.Millis()-m.TimestampDelta > staleMillis
	if stale {
		x.loop.Metrics.SkippedStale.Add(1)
	}
	return stale
}

// ReportBacklog updates the loop's metrics of queued messages and lag.
func (x *Router) ReportBacklog() {
	var queued, lag int64
	for r := range x.readers {
		if len(r.subscriptions) > 0 {
			waiting, inflight := r.sink.Backlog()
			queued += int64(waiting + inflight)
			lag += r.Lag()
		}
	}
	x.loop.Metrics.Queued[x.loop.Self.Loop].Store(queued)
	x.loop.Metrics.Lag[x.loop.Self.Loop].Store(lag)
}
