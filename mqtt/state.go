package mqtt

import (
	"encoding/binary"
	"slices"

	"millrace/engine/model"
	"millrace/internal/fields"
	"millrace/mqtt/packet"
	"millrace/mqtt/session"
)

// state is the stored form of a reader, and of the packet identifiers of its session. docs/reference/format.md has the encoding.
type state struct {
	savedAt       int64      // Unix milliseconds
	routing       int64      // of the reader; 0: not recorded
	followed      bool       // see postOffice
	positions     []position // in the order of feeds
	subscriptions []*subscription
	deliveries    []delivery // first those that were sent
	lastID        uint16
	serial        uint64
	received      map[uint16]session.Receipt
}

// snapshot returns the reader's state, with the given deliveries ahead of its queue.
func (r *reader) snapshot(sent []delivery) *state { return r.snapshotWith(r.subscriptions, sent) }

// snapshotWith is snapshot with only some of the reader's subscriptions.
func (r *reader) snapshotWith(subscriptions []*subscription, sent []delivery) *state {
	s := &state{savedAt: r.loop.millis(), subscriptions: subscriptions, routing: r.routing()}
	if r.order.Merging() {
		s.routing = unsettled
	}
	s.deliveries = slices.DeleteFunc(slices.Concat(sent, r.queue.All()), func(d delivery) bool { return d.qos == 0 || d.shared() })
	for _, f := range r.feeds {
		if p := r.position(f); p.Offset != 0 || f.id.Partition == 0 { // the others are implied; see start
			s.positions = append(s.positions, p)
		}
	}
	for _, sub := range subscriptions {
		if r.reached(sub.since) {
			sub.since = nil
		}
	}
	return s
}

// restore continues from a state. For a returning client, ends are the log ends: it is owed no QoS 0 message below them.
func (r *reader) restore(s *state, claims claimTimes, ends []position) {
	for _, sub := range s.subscriptions {
		r.add(sub)
	}
	r.queue.Push(s.deliveries...)
	queues := s.queues()
	r.attach(func(f *feed) position {
		if end, ok := searchPosition(ends, f.id); ok && !queues {
			return end
		}
		return s.start(f, claims)
	})
	for _, c := range r.cursors {
		end, _ := searchPosition(ends, c.feed.id)
		c.present = end.Offset
	}
	for _, sub := range s.subscriptions {
		if sub.owed != nil {
			sub.owed.before = r.beginning(sub)
		}
	}
	if r.behind > 0 && s.routing != r.routing() && (s.routing != 0 || len(s.positions) != len(r.feeds)) {
		r.merge()
	}
}

// queues reports whether the session is owed messages, or can be while it is offline.
func (s *state) queues() bool {
	return len(s.deliveries) > 0 || slices.ContainsFunc(s.subscriptions, (*subscription).queues)
}

// start returns where a restored reader goes on in a feed.
func (s *state) start(f *feed, claims claimTimes) position {
	if p, ok := searchPosition(s.positions, f.id); ok {
		return p
	}
	if _, known := searchPosition(s.positions, model.ShardID{Topic: f.id.Topic}); known {
		return f.at(0)
	}
	return claims.limit(f.since(s.savedAt), s.subscriptions, f)
}

// beginning returns the positions of the first records that a subscription may yet be given.
func (r *reader) beginning(s *subscription) (list []position) {
	for _, f := range r.feeds {
		p := r.position(f)
		if since, ok := searchPosition(s.since, f.id); ok && since.Offset > p.Offset {
			p = since
		}
		list = append(list, p)
	}
	return list
}

// A mark is a field of a state that is stored as a position without a topic, which earlier releases ignore. Its
// partition says which field it is.
const (
	markRouting = iota
	markFollowed
)

func (s *state) marks() (list []position) {
	if s.routing != 0 {
		list = append(list, position{Shard: model.ShardID{Partition: markRouting}, Offset: s.routing})
	}
	if s.followed {
		list = append(list, position{Shard: model.ShardID{Partition: markFollowed}})
	}
	return list
}

func (s *state) takeMarks() {
	for ; len(s.positions) > 0 && s.positions[0].Shard.Topic.IsZero(); s.positions = s.positions[1:] {
		switch mark := s.positions[0]; mark.Shard.Partition {
		case markRouting:
			s.routing = mark.Offset
		case markFollowed:
			s.followed = true
		}
	}
}

func (s *state) encode() []byte {
	var topic model.TopicID
	b := appendVarints(make([]byte, 0, 128), s.savedAt, int64(s.lastID), int64(s.serial))
	positions := func(list []position) {
		b = appendCount(b, len(list))
		for _, p := range list {
			b = p.append(b, &topic)
		}
	}
	positions(append(s.marks(), s.positions...))
	b = appendCount(b, len(s.subscriptions))
	for _, sub := range s.subscriptions {
		b = append(fields.AppendText(b, sub.filter), byte(sub.options))
		b = appendOwed(appendVarints(b, int64(sub.id)), sub.owed)
		positions(sub.since)
	}
	b = appendCount(b, len(s.deliveries))
	for _, d := range s.deliveries {
		b = append(appendVarints(d.feed.at(d.offset).append(b, &topic), int64(d.id)), d.qos, d.flags)
	}
	b = appendCount(b, len(s.received))
	for id, r := range s.received {
		b = binary.BigEndian.AppendUint64(appendVarints(b, r.Partition<<16|int64(id), int64(r.Serial), r.Since), r.Hash)
	}
	return b
}

// parseState returns an empty state for no bytes and with an error.
func (l *loop) parseState(b []byte) (*state, error) {
	if len(b) == 0 {
		return &state{}, nil
	}
	var topic model.TopicID
	r := fields.New(b)
	positions := func() (list []position) {
		for range r.Count(4) {
			list = append(list, parsePosition(&r, &topic))
		}
		return list
	}
	s := &state{savedAt: r.Varint(), lastID: uint16(r.Varint()), serial: uint64(r.Varint()), positions: positions()}
	s.takeMarks()
	for range r.Count(6) {
		sub := newSubscription(r.Text(), packet.Options(r.Byte()), uint32(r.Varint()))
		if from, owed := parseOwed(&r); owed {
			sub.owed = &owedRetained{from: string(from)}
		}
		sub.since, s.subscriptions = positions(), append(s.subscriptions, sub)
	}
	for range r.Count(7) {
		p := parsePosition(&r, &topic)
		s.deliveries = append(s.deliveries, delivery{feed: l.feed(p.Shard), offset: p.Offset, id: uint16(r.Varint()), qos: r.Byte(), flags: r.Byte()})
	}
	for range r.Count(11) {
		if s.received == nil {
			s.received = map[uint16]session.Receipt{}
		}
		id := r.Varint()
		s.received[uint16(id)] = session.Receipt{Partition: id >> 16, Serial: uint64(r.Varint()), Since: r.Varint(), Hash: r.Uint64()}
	}
	if err := r.End(); err != nil {
		return &state{}, err
	}
	return s, nil
}

// Which retained messages a stored subscription is owed.
const (
	owedNone = iota
	owedAll
	owedRest // the name to continue at follows
)

func appendOwed(dst []byte, owed *owedRetained) []byte {
	switch {
	case owed == nil:
		return append(dst, owedNone)
	case owed.from == "":
		return append(dst, owedAll)
	}
	return fields.AppendText(append(dst, owedRest), owed.from)
}

func parseOwed(r *fields.Reader) (from []byte, owed bool) {
	kind := r.Byte()
	if kind == owedRest {
		from = r.Take(r.Count(1))
	}
	return from, kind != owedNone
}

// outline is the part of a state that determines its backlog. It shares the encoded bytes.
type outline struct {
	positions     []position
	subscriptions []outlinedSubscription
	followed      bool
	deliveries    int
	collected     int // of them, by its mailbox and not yet sent
}

type outlinedSubscription struct {
	filter  []byte
	options packet.Options
}

// parse reuses the outline's memory.
func (o *outline) parse(b []byte) {
	var topic model.TopicID
	r := fields.New(b)
	_, _, _ = r.Varint(), r.Varint(), r.Varint() // savedAt, lastID, serial
	o.positions, o.subscriptions = o.positions[:0], o.subscriptions[:0]
	for range r.Count(4) {
		o.positions = append(o.positions, parsePosition(&r, &topic))
	}
	for range r.Count(6) {
		o.subscriptions = append(o.subscriptions, outlinedSubscription{r.Take(r.Count(1)), packet.Options(r.Byte())})
		r.Varint() // id
		parseOwed(&r)
		for range r.Count(4) {
			parsePosition(&r, &topic)
		}
	}
	o.followed = slices.Contains(o.positions[:min(len(o.positions), 2)], position{Shard: model.ShardID{Partition: markFollowed}})
	o.deliveries, o.collected = r.Count(7), 0
	for range o.deliveries {
		parsePosition(&r, &topic)
		if id, _, flags := r.Varint(), r.Byte(), r.Byte(); id == 0 && flags&flagCollected != 0 {
			o.collected++
		}
	}
}
