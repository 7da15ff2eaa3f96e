package mqtt

import (
	"slices"
	"strings"

	"millrace/internal/fifo"
	"millrace/mqtt/filter"
	"millrace/mqtt/packet"
	"millrace/mqtt/session"
)

const (
	// queueMax is how many deliveries wait in a reader before it leaves the tail.
	queueMax = 256
	// stepRecords is how many records of a scan count as one page of the loop's turn.
	stepRecords = 512
)

// reader follows the feeds that its subscriptions need, for a client, an offline session, a shared group or the retained view.
type reader struct {
	loop          *loop
	sink          sink
	number        uint64 // of the session, for No Local
	subscriptions []*subscription
	feeds         []*feed               // sorted; may be shared with other readers
	cursors       []*cursor             // ordered by feed
	order         *session.Order[*feed] // nil while it would admit everything
	queue         fifo.Queue[delivery]
	behind        int32 // cursors that are not live
	turn          int32 // the cursor that scans first

	// The state of a match; see matcher.
	matched, admitted uint64
	granted           byte
	keepsRetain       bool

	woken, postponed bool
	offline          bool // its sink is a mailbox
}

// sink is the owner of a reader.
type sink interface {
	// full reports that accept must not be called. The sink wakes its reader when that changes.
	full() bool
	// accept takes a message, which is valid during the call. It must not read pages or change subscriptions.
	accept(d delivery, m *message)
	// run does whatever has become possible, including catchUp.
	run()
}

// persistent is a sink whose session outlives a connection.
type persistent interface {
	// abandon ends the session, so that its client learns that messages may be lost.
	abandon()
}

// delivery is a message that is owed to a reader.
type delivery struct {
	feed   *feed
	via    *subscription // of a retained or shared message
	offset int64         // -1: lost to a truncation
	name   uint32        // as session.Flow.Name
	id     uint16        // the packet identifier, once sent
	qos    byte
	flags  byte
}

// The flags of a delivery. They are stored.
const (
	flagRetain = 1 << iota
	flagViaKafka
	flagReleased  // PUBREC has arrived
	flagCollected // by a mailbox
)

type subscription struct {
	reader  *reader
	filter  string
	since   []position  // where it begins in feeds in which the reader had not got that far
	share   *membership // of a shared subscription
	owed    *owedRetained
	id      uint32
	options packet.Options
}

// isPlain reports whether the subscription reads the open topics for its own reader.
func (s *subscription) isPlain() bool {
	return s.share == nil && !strings.HasPrefix(s.filter, kafkaPrefix)
}

// queues reports whether the subscription is owed the messages that are published while its client is away.
func (s *subscription) queues() bool { return s.share == nil && s.options.QoS() > 0 }

func (r *reader) wake() {
	if !r.woken {
		r.woken = true
		r.loop.woken.Push(r)
		r.loop.schedule()
	}
}

func (r *reader) add(s *subscription) {
	s.reader, r.subscriptions = r, append(r.subscriptions, s)
	r.count(s, 1)
	if r.tree(s) != nil {
		r.tree(s).Add(s.filter, s)
	}
}

func (r *reader) remove(i int) {
	s := r.subscriptions[i]
	r.subscriptions = slices.Delete(r.subscriptions, i, i+1)
	r.count(s, -1)
	if r.tree(s) != nil {
		r.tree(s).Remove(s.filter, s)
	}
}

// tree returns where the loop's tails find a subscription, or nil if they need not.
func (r *reader) tree(s *subscription) *filter.Tree[*subscription] {
	switch {
	case r.offline && s.queues():
		return &r.loop.offlineSubscriptions
	case !r.offline && s.share == nil:
		return &r.loop.subscriptions
	}
	return nil
}

func (r *reader) count(s *subscription, n int) {
	if strings.HasPrefix(s.filter, kafkaPrefix) {
		r.loop.kafkaFilters += n
	}
	if !r.offline {
		r.loop.subscribed += int64(n)
		r.loop.server.metrics.subscriptions.Add(int64(n))
	}
}

func (r *reader) close() {
	for len(r.subscriptions) > 0 {
		r.remove(len(r.subscriptions) - 1)
	}
	r.setFeeds(nil, nil)
	delete(r.loop.readers, r)
}

// kafkaTopic returns the second level of a filter that begins with $kafka/.
func kafkaTopic(filter string) (string, bool) {
	rest, ok := strings.CutPrefix(filter, kafkaPrefix)
	topic, _, _ := strings.Cut(rest, "/")
	return topic, ok
}

// feedsOf returns the feeds in which subscriptions can match, in order. A Kafka producer may write any key to any
// partition, so a filter does not narrow them down. The result must not be changed.
func (l *loop) feedsOf(subscriptions []*subscription, open bool) (feeds []*feed) {
	var seen []string
	for _, s := range subscriptions {
		if name, ok := kafkaTopic(s.filter); !ok {
			open = open || s.share == nil
		} else if t := l.image.TopicByName([]byte(name)); t != nil && !slices.Contains(seen, name) {
			feeds, seen = l.appendFeeds(feeds, t), append(seen, name)
		}
	}
	if open && len(feeds) == 0 {
		return l.open
	} else if open {
		feeds = append(feeds, l.open...)
	}
	slices.SortFunc(feeds, compareFeeds)
	return slices.Compact(feeds)
}

// attach gives the reader the cursors that its subscriptions need now. start places the new ones.
func (r *reader) attach(start func(*feed) position) {
	if !r.offline {
		r.loop.readers[r] = struct{}{}
	}
	_, isView := r.sink.(*retainedView)
	r.setFeeds(r.loop.feedsOf(r.subscriptions, isView), start)
	r.wake()
}

// attachAt is attach after subscriptions were added at the ends that findEnds gave. It updates ends to where they begin.
func (r *reader) attachAt(ends []position, added []*subscription) {
	var since []position
	for i, end := range ends {
		if f := r.loop.feed(end.Shard); !hasFeed(r.feeds, f) || end.Offset < 0 {
			continue
		} else if at := r.position(f).Offset; at < end.Offset {
			since = append(since, end)
		} else {
			ends[i].Offset = at
		}
	}
	for _, s := range added {
		s.since = since
	}
	if !slices.ContainsFunc(r.loop.feedsOf(added, false), func(f *feed) bool { return !hasFeed(r.feeds, f) }) && len(r.feeds) > 0 {
		return
	}
	r.attach(func(f *feed) position {
		if end, ok := searchPosition(ends, f.id); ok {
			return end
		}
		return f.since(r.loop.millis())
	})
}

// catchUp scans for the cursors that are behind, until the sink is full.
func (r *reader) catchUp() {
	if len(r.cursors) == 0 && r.order == nil {
		return
	}
	for more := true; more; more = r.order.Advance(r.backlog) {
		for i := 0; i < len(r.cursors) && r.behind > 0 && !r.sink.full(); i++ {
			r.turn = (r.turn + 1) % int32(len(r.cursors))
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

func (r *reader) scan(c *cursor) {
	l, f := r.loop, c.feed
	if r.joinTail(c) || r.order.Waits(f, c.next) {
		return
	}
	q := r.query(c)
	for c.next = f.skip(c.next, q); !r.joinTail(c) && l.mayScan(r); c.next = f.skip(c.next, q) {
		p := r.page(f, c.next, &c.loading)
		if p == nil {
			return
		}
		if c.next < p.start && len(r.subscriptions) > 0 && f.topic != nil {
			r.overtaken(f, p.start-c.next)
		}
		records, accepted := l.matcher.records, l.matcher.accepted
		finished := r.scanPage(c, p)
		l.server.metrics.scanned.Add(int64(l.matcher.records - records))
		if !finished {
			return
		}
		// Summaries would only slow down a reader that wants most records.
		if q != nil && 4*(l.matcher.accepted-accepted) <= l.matcher.records-records {
			f.summarize(p)
		}
	}
}

// scanPage reports whether the cursor got to the end of the page.
func (r *reader) scanPage(c *cursor, p *page) bool {
	l, record := r.loop, &r.loop.matcher.record
	for rest, n := p.seek(c.next), 1; nextRecord(&rest, record); n++ {
		c.next = record.Offset
		if r.sink.full() || n%stepRecords == 0 && !l.mayScan(r) {
			return false
		}
		l.matcher.refused = false
		l.route(c.feed, record, r)
		if l.matcher.refused {
			return false
		}
	}
	c.next = p.next
	return true
}

// overtaken handles records that retention deleted before the reader got to them.
func (r *reader) overtaken(f *feed, records int64) {
	if g, ok := r.sink.(*group); ok {
		g.reportOvertaken(f, records)
		return
	}
	f.reportOvertaken(records)
	owed := func(s *subscription) bool {
		topic, viaKafka := kafkaTopic(s.filter)
		return s.queues() && (viaKafka && topic == f.topic.Name || !viaKafka && f.open)
	}
	if slices.ContainsFunc(r.subscriptions, owed) {
		r.abandonSession()
	}
}

// missed handles a delivery whose record retention has deleted.
func (r *reader) missed(d delivery) {
	if d.shared() && r.loop.keepsQueues() { // the group may have a copy
		d.via.share.missed = append(d.via.share.missed, d.feed.at(d.offset))
	} else if d.feed.reportOvertaken(1); d.qos > 0 && !d.shared() && d.perishable() {
		r.abandonSession()
	}
}

func (r *reader) abandonSession() {
	if p, ok := r.sink.(persistent); ok && r.loop.keepsQueues() {
		p.abandon()
	}
}

// overtakeTail handles records that retention deleted before the tail got to them.
func (f *feed) overtakeTail(start int64) {
	for r := range f.loop.allReaders {
		if c := r.cursor(f); len(r.subscriptions) > 0 && hasFeed(r.feeds, f) && (c == nil || c.live) && r.position(f).Offset < start {
			r.overtaken(f, start-r.position(f).Offset)
		}
	}
}

// allReaders yields l.readers and the mailboxes, which are too many for the loop's periodic work.
func (l *loop) allReaders(yield func(*reader) bool) {
	for r := range l.readers {
		if !yield(r) {
			return
		}
	}
	if l.coordinator != nil {
		for _, m := range l.coordinator.office.open {
			if !yield(&m.reader) {
				return
			}
		}
	}
}

func (r *reader) truncate(f *feed, end int64) {
	if c := r.cursor(f); c != nil {
		c.next, c.present = min(c.next, end), min(c.present, end)
	}
	for i, d := range r.queue.All() {
		if d.feed == f && d.offset >= end {
			r.queue.All()[i].offset = -1
		}
	}
	lower := func(list []position) {
		for i, p := range list {
			if p.Shard == f.id {
				list[i].Offset = min(p.Offset, end)
			}
		}
	}
	if c, ok := r.sink.(*conn); ok {
		c.index.track(false)
	}
	for _, s := range r.subscriptions {
		lower(s.since)
		if s.owed != nil {
			lower(s.owed.before)
		}
	}
}
