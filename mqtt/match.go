package mqtt

import (
	"slices"

	"millrace/engine/model"
	"millrace/mqtt/filter"
	"millrace/mqtt/packet"
)

// A subscriber skips QoS 0 messages that are both this many records behind the end and this old.
const (
	staleRecords = 100_000
	staleMillis  = 10_000
)

// matcher is the scratch space of routing. Readers note its counters, which tell them a record or name from the last.
type matcher struct {
	records, names uint64
	accepted       uint64
	refused        bool // the scanning reader must stay at the record
	keys           []uint32
	record         model.Record
	matches        []*subscription
	readers        []*reader
}

// route offers a record to the live readers, or to one that is scanning.
func (l *loop) route(f *feed, record *model.Record, only *reader) {
	m := &l.message
	m.load(f, record)
	l.matcher.records++
	if f.open {
		if l.guarded && m.name != nil && !l.belongs(m) {
			m.name = nil
		}
		if co := l.coordinator; co != nil && (only == nil || only == &co.view.reader) && (m.name == nil || m.retain || f.isTable()) {
			co.view.offer(m, only != nil)
		}
		if m.name != nil {
			l.match(m, only)
		}
	}
	if l.kafkaFilters > 0 {
		m.nameViaKafka()
		l.match(m, only)
	}
}

// match offers a message once to each reader, however many of its subscriptions match.
func (l *loop) match(m *message, only *reader) {
	x := &l.matcher
	x.names++
	x.readers = x.readers[:0]
	for _, s := range l.subscribers(m, only) {
		if !s.wants(m) {
			continue
		}
		r := s.reader
		if r.matched != x.names {
			r.matched, r.granted, r.keepsRetain = x.names, 0, false
			x.readers = append(x.readers, r)
		}
		r.granted = max(r.granted, s.options.QoS())
		r.keepsRetain = r.keepsRetain || s.options&packet.RetainAsPublished != 0
	}
	for _, r := range x.readers {
		r.offer(m, only != nil)
	}
}

// subscribers is matching, and also finds the subscriptions of offline sessions that queue the message.
func (l *loop) subscribers(m *message, only *reader) []*subscription {
	matches := l.matching(m.name, only)
	if only == nil && m.qos > 0 && l.coordinator != nil && len(l.coordinator.office.open) > 0 {
		matches = l.offlineSubscriptions.AppendMatches(matches, m.name)
		l.matcher.matches = matches
	}
	return matches
}

// matching returns the subscriptions, of one reader or all, that match a name. They are valid until the next call.
func (l *loop) matching(name []byte, only *reader) []*subscription {
	matches, tree := l.matcher.matches[:0], &l.subscriptions
	if only != nil && only.offline {
		tree = &l.offlineSubscriptions
	}
	if only != nil && len(only.subscriptions) <= 32 {
		for _, s := range only.subscriptions {
			if s.share == nil && filter.Match(s.filter, name) {
				matches = append(matches, s)
			}
		}
	} else if matches = tree.AppendMatches(matches, name); only != nil {
		matches = slices.DeleteFunc(matches, func(s *subscription) bool { return s.reader != only })
	}
	l.matcher.matches = matches
	return matches
}

func (s *subscription) wants(m *message) bool {
	if s.options&packet.NoLocal != 0 && m.publisher == s.reader.number {
		return false
	}
	// With one topic, a partition's number is its index. The search and its copies would add a tenth to a delivery.
	if i := int(m.feed.id.Partition); i < len(s.since) && s.since[i].Shard == m.feed.id {
		return m.Offset >= s.since[i].Offset
	}
	if len(s.since) == 0 {
		return true
	}
	since, _ := searchPosition(s.since, m.feed.id)
	return m.Offset >= since.Offset
}

func (r *reader) offer(m *message, scanning bool) {
	l, c := r.loop, r.cursor(m.feed)
	if c == nil && !hasFeed(r.feeds, m.feed) || c != nil && !scanning && (!c.live || m.Offset < c.next) {
		return
	}
	// A record has two names. Taking one and leaving the tail at the other would repeat the first.
	if !scanning && r.admitted != l.matcher.records && r.sink.full() {
		r.leaveTail(r.needCursor(m.feed), m.Offset)
		r.wake()
		return
	}
	r.admitted = l.matcher.records
	d := delivery{feed: m.feed, offset: m.Offset, qos: min(m.qos, r.granted)}
	if m.retain && r.keepsRetain {
		d.flags |= flagRetain
	}
	if m.viaKafka {
		d.flags |= flagViaKafka
	}
	switch {
	case d.qos == 0 && (r.offline || c != nil && m.Offset < c.present):
	case r.order == nil || r.order.Admits(m.feed, m.Offset, m.TimestampDelta):
		l.matcher.accepted++
		r.sink.accept(d, m)
	case scanning:
		l.matcher.refused = true
	default:
		r.leaveTail(r.needCursor(m.feed), m.Offset)
		r.wake()
	}
}

// skipsStale reports, and counts, that a QoS 0 delivery is dropped so that a slow subscriber can catch up.
func (l *loop) skipsStale(d delivery, m *message) bool {
	stale := d.qos == 0 && d.feed.end-d.offset > staleRecords && l.millis()-m.TimestampDelta > staleMillis
	if stale {
		l.server.metrics.skippedStale.Add(1)
	}
	return stale
}
