package mqtt

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"millrace/mqtt/packet"
)

// queueMax is how many deliveries wait in a reader before it leaves the tail.
const queueMax = 256

// reader follows the feeds that its subscriptions need, for a client, a shared group or the retained view.
type reader struct {
	loop          *loop
	sink          sink
	number        uint64 // of the session, for No Local
	subscriptions []*subscription
	cursors       []*cursor // ordered by feed
	queue         fifo[delivery]
	behind        int // cursors that are not live
	turn          int // the cursor that scans first

	// The state of a match; see matcher.
	matched, admitted uint64
	granted           byte
	keepsRetain       bool

	woken, postponed bool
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

// delivery is a message that is owed to a reader.
type delivery struct {
	feed   *feed
	via    *subscription // of a retained or shared message
	offset int64         // -1: lost to a truncation
	id     uint16        // the packet identifier, once sent
	qos    byte
	flags  byte
}

// The flags of a delivery. They are stored.
const (
	flagRetain = 1 << iota
	flagViaKafka
	flagReleased // PUBREC has arrived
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

// cursor is a reader's place in one feed. A live cursor gets its records from the tail, and any other by scanning.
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

func (c *cursor) position() position {
	switch {
	case c.live:
		return position{c.feed.id, max(c.next, c.feed.next), c.feed.epoch}
	case c.located:
		return position{c.feed.id, c.next, c.feed.epoch}
	}
	return position{c.feed.id, c.next, c.epoch}
}

func compareFeeds(a, b *feed) int {
	if a == b {
		return 0
	}
	return cmp.Or(bytes.Compare(a.id.Topic[:], b.id.Topic[:]), cmp.Compare(a.id.Partition, b.id.Partition))
}

func (r *reader) cursor(f *feed) *cursor {
	if i := int(f.id.Partition); i < len(r.cursors) && r.cursors[i].feed == f {
		return r.cursors[i]
	}
	if i, ok := slices.BinarySearchFunc(r.cursors, f, func(c *cursor, f *feed) int { return compareFeeds(c.feed, f) }); ok {
		return r.cursors[i]
	}
	return nil
}

func (r *reader) wake() {
	if !r.woken {
		r.woken = true
		r.loop.woken.push(r)
		r.loop.schedule()
	}
}

func (r *reader) add(s *subscription) {
	s.reader, r.subscriptions = r, append(r.subscriptions, s)
	if r.count(s, 1); s.share == nil {
		r.loop.subscriptions.Add(s.filter, s)
	}
}

func (r *reader) remove(i int) {
	s := r.subscriptions[i]
	r.subscriptions = slices.Delete(r.subscriptions, i, i+1)
	if r.count(s, -1); s.share == nil {
		r.loop.subscriptions.Remove(s.filter, s)
	}
}

func (r *reader) count(s *subscription, n int) {
	if strings.HasPrefix(s.filter, kafkaPrefix) {
		r.loop.kafkaFilters += n
	}
	r.loop.subscribed += int64(n)
	r.loop.server.metrics.subscriptions.Add(int64(n))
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
// partition, so a filter does not narrow them down.
func (l *loop) feedsOf(subscriptions []*subscription, open bool) (feeds []*feed) {
	var seen []string
	for _, s := range subscriptions {
		if name, ok := kafkaTopic(s.filter); !ok {
			open = open || s.share == nil
		} else if t := l.image.TopicByName([]byte(name)); t != nil && !slices.Contains(seen, name) {
			feeds, seen = l.appendFeeds(feeds, t), append(seen, name)
		}
	}
	if open {
		feeds = append(feeds, l.open...)
	}
	slices.SortFunc(feeds, compareFeeds)
	return slices.Compact(feeds)
}

// attach gives the reader the cursors that its subscriptions need now. start places the new ones.
func (r *reader) attach(start func(*feed) position) {
	r.loop.readers[r] = struct{}{}
	_, isView := r.sink.(*retainedView)
	r.setFeeds(r.loop.feedsOf(r.subscriptions, isView), start)
	r.wake()
}

// attachAt is attach after subscriptions were added at the ends that findEnds gave. It updates ends to where they begin.
func (r *reader) attachAt(ends []position, added []*subscription) {
	var since []position
	for i, end := range ends {
		if c := r.cursor(r.loop.feed(end.Shard)); c == nil || end.Offset < 0 {
			continue
		} else if at := c.position().Offset; at < end.Offset {
			since = append(since, end)
		} else {
			ends[i].Offset = at
		}
	}
	for _, s := range added {
		s.since = since
	}
	r.attach(func(f *feed) position {
		if end, ok := findPosition(ends, f.id); ok {
			return end
		}
		return f.since(r.loop.now.UnixMilli())
	})
}

func (r *reader) setFeeds(feeds []*feed, start func(*feed) position) {
	for _, c := range r.cursors {
		c.dropped = true
	}
	cursors := make([]*cursor, len(feeds))
	for i, f := range feeds {
		if cursors[i] = r.cursor(f); cursors[i] == nil {
			p := start(f)
			cursors[i] = &cursor{feed: f, next: p.Offset, epoch: p.Epoch, located: p.Offset >= 0 && p.Epoch < 0 && f.epoch >= 0}
			r.behind++
		}
		cursors[i].dropped = false
	}
	for _, c := range r.cursors {
		if c.dropped {
			r.leaveTail(c, c.next)
			r.behind--
		}
	}
	r.cursors = cursors
}

func (r *reader) leaveTail(c *cursor, next int64) {
	if c.next = next; c.live {
		c.live = false
		c.feed.live--
		r.behind++
	}
}

// joinTail makes a cursor live if it has caught up. The first one starts the tail.
func (r *reader) joinTail(c *cursor) bool {
	f := c.feed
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

// catchUp scans for the cursors that are behind, until the sink is full.
func (r *reader) catchUp() {
	for i := 0; i < len(r.cursors) && r.behind > 0 && !r.sink.full(); i++ {
		r.turn = (r.turn + 1) % len(r.cursors)
		if c := r.cursors[r.turn]; r.locate(c) && !c.live && !c.loading {
			r.scan(c)
		}
	}
}

// locate reports whether the leader has confirmed a cursor's position. If not, it asks, and wakes the reader later.
func (r *reader) locate(c *cursor) bool {
	if c.located || c.loading {
		return c.located
	}
	c.loading = true
	r.loop.ask(&request{Op: opLocate, Position: c.position()}, &c.dropped, func(found *response) {
		if r.wake(); found.Status != statusOK || c.dropped {
			return
		}
		if c.feed.note(found.End, found.Epoch); found.Offset < c.next {
			r.truncate(c.feed, found.Offset)
		}
		c.next, c.located, c.loading = found.Offset, true, false
	})
	return false
}

func (r *reader) scan(c *cursor) {
	l, f := r.loop, c.feed
	var prefixes []uint32
	if f.end-c.next > summaryRecords {
		prefixes = r.prefixes()
	}
	for c.next = f.skip(c.next, prefixes); !r.joinTail(c) && l.mayScan(r); c.next = f.skip(c.next, prefixes) {
		p := r.page(f, c.next, &c.loading)
		if p == nil {
			return
		}
		if c.next < p.start && len(r.subscriptions) > 0 && f.topic != nil {
			f.reportOvertaken(p.start - c.next)
		}
		if prefixes != nil {
			f.summarize(p)
		}
		record := &l.matcher.record
		for rest := p.seek(c.next); nextRecord(&rest, record); {
			if c.next = record.Offset; r.sink.full() {
				return
			}
			l.route(f, record, r)
		}
		c.next = p.next
	}
}

func (r *reader) truncate(f *feed, end int64) {
	if c := r.cursor(f); c != nil {
		c.next, c.present = min(c.next, end), min(c.present, end)
	}
	for i, d := range r.queue.all() {
		if d.feed == f && d.offset >= end {
			r.queue.all()[i].offset = -1
		}
	}
	for _, s := range r.subscriptions {
		for i, p := range s.since {
			if p.Shard == f.id {
				s.since[i].Offset = min(p.Offset, end)
			}
		}
	}
}

// reached reports whether the reader has seen all records below the positions, in the feeds that it follows.
func (r *reader) reached(positions []position) bool {
	return !slices.ContainsFunc(positions, func(p position) bool {
		c := r.cursor(r.loop.feed(p.Shard))
		return c != nil && p.Offset > 0 && (!c.located || c.position().Offset < p.Offset)
	})
}

// progress returns a number that changes when a cursor moves.
func (r *reader) progress() (sum int64) {
	for _, c := range r.cursors {
		sum += c.position().Offset + 1
	}
	return sum
}
