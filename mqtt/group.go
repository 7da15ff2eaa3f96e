package mqtt

import (
	"encoding/binary"
	"slices"
	"time"

	"millrace/internal/fields"
	"millrace/internal/fifo"
	"millrace/mqtt/packet"
	"millrace/mqtt/session"
)

const (
	groupsMax    = 10_000
	pollDuration = callTimeout / 2
)

// group is a shared subscription. It leases each message to one connected member with room, and takes it back if the
// member goes away. It lasts as long as one member's session.
type group struct {
	reader
	coordinator *coordinator
	filter      string
	members     []*member
	last        int      // the member that got the last message
	starting    []func() // requests that wait for the first positions; nil once started

	uncopied bool // the queue may have gained messages that need a copy
	copying  bool

	changed       bool
	savedAt       time.Time
	savedProgress int64
}

type member struct {
	group    *group
	clientID string
	number   uint64 // of the session
	token    uint64 // of the connection; 0: offline
	window   int
	leased   fifo.Queue[delivery]
	told     int // how many of leased the member has been sent
	poll     func(*response)
	polledAt time.Time

	oldest  position           // the first lease, as of the last look for stalls
	stalled bool               // two looks found the same
	copies  map[position]int64 // of leases, which keep the position that the member knows
}

func (co *coordinator) newGroup(filter string) *group {
	g := &group{coordinator: co, filter: filter, last: -1, savedAt: co.loop.now}
	g.loop, g.sink, co.groups[filter] = co.loop, g, g
	co.report()
	return g
}

func (co *coordinator) loadGroup(filter string, value []byte) {
	g, r := co.newGroup(filter), fields.New(value)
	for range r.Count(9) {
		id, number := r.Text(), r.Uint64()
		if s, ok := co.table.Get(id); ok && s.Number == number {
			g.join(id, number)
		}
	}
	if s, _ := co.loop.parseState(r.Rest()); len(s.subscriptions) == 1 && len(g.members) > 0 {
		g.restore(s, co.claims, nil)
		co.office.copies.settle(g.key(), s.deliveries)
	} else {
		g.dissolve()
	}
}

func (co *coordinator) serveGroup(q *request, s *session.Record, reply func(*response)) {
	var m *member
	for _, joined := range co.joined[q.ClientID] {
		if joined.group.filter == q.Filter {
			m = joined
		}
	}
	g, done := co.groups[q.Filter], func(s status) { reply(&response{Status: s}) }
	switch {
	case q.Op != opTake:
		if m != nil {
			m.settle(q.Positions, q.Missed)
			if q.Op == opLeave {
				m.follow(&session.Record{})
			}
		}
		done(statusOK)
	case g == nil && len(co.groups) >= groupsMax:
		done(statusFull)
	case g == nil || g.starting != nil:
		if g == nil {
			g = co.newGroup(q.Filter)
			co.loop.findEnds(co.loop.feedsOf([]*subscription{g.subscription()}, false), g.start)
		}
		g.starting = append(g.starting, func() { co.loop.serve(q, reply) })
	default:
		if m == nil {
			m = g.join(q.ClientID, s.Number)
		}
		m.token, m.window = s.Token, q.Window
		g.wake()
		if !q.Wait {
			g.save(done)
			return
		}
		m.endPoll(statusOK)
		m.poll, m.polledAt = reply, co.loop.now
		if q.Repeated {
			m.told = 0 // the last response may be lost
		}
	}
}

func (g *group) subscription() *subscription {
	return &subscription{filter: unshared(g.filter), options: 1 | packet.RetainAsPublished}
}

func (g *group) start(ends []position) {
	requests := g.starting
	g.starting = nil
	if !g.coordinator.closed {
		g.add(g.subscription())
		g.attachAt(ends, g.subscriptions)
	}
	for _, serve := range requests {
		serve()
	}
	if len(g.members) == 0 && !g.coordinator.closed {
		g.dissolve()
	}
}

func (g *group) join(clientID string, number uint64) *member {
	m := &member{group: g, clientID: clientID, number: number}
	g.members, g.changed = append(g.members, m), true
	g.coordinator.joined[clientID] = append(g.coordinator.joined[clientID], m)
	return m
}

func (g *group) stop() {
	for _, m := range g.members {
		m.endPoll(statusRetry)
		m.unlist()
	}
	g.members = nil
	g.close()
}

func (g *group) dissolve() {
	g.stop()
	delete(g.coordinator.groups, g.filter)
	g.coordinator.write(g.key(), nil, nil)
	g.coordinator.office.copies.settle(g.key(), nil)
	g.coordinator.report()
}

func (g *group) full() bool {
	n := g.queue.Len()
	return n >= queueMax && (n >= g.loop.server.config.QueueMessagesMax || g.consuming())
}

func (g *group) accept(d delivery, m *message) {
	if d.qos > 0 || g.attended() && !g.loop.skipsStale(d, m) {
		g.queue.Push(d)
		g.uncopied = true
		g.wake()
	}
}

func (g *group) attended() bool {
	return slices.ContainsFunc(g.members, func(m *member) bool { return m.token != 0 })
}

func (g *group) run() {
	for refused := 0; g.queue.Len() > 0 && refused < len(g.members); refused++ {
		g.last = (g.last + 1) % len(g.members)
		if m := g.members[g.last]; m.token != 0 && m.leased.Len() < m.window {
			m.leased.Push(g.queue.Take(0))
			g.uncopied = g.uncopied || m.stalled
			refused = -1
		}
	}
	for _, m := range g.members {
		if m.poll == nil || m.told == m.leased.Len() {
			continue
		}
		r := &response{Messages: make([]reference, 0, m.leased.Len()-m.told)}
		for _, d := range m.leased.All()[m.told:] {
			r.Messages = append(r.Messages, reference{d.feed.at(d.offset), d.qos, d.flags&flagRetain != 0})
		}
		m.poll(r)
		m.poll, m.told = nil, m.leased.Len()
	}
	g.catchUp()
	g.keepQueued()
}

func (g *group) sweep() {
	now := g.loop.now
	for _, m := range g.members {
		if now.Sub(m.polledAt) > pollDuration {
			m.endPoll(statusOK)
		}
	}
	if g.loop.ticks%checkpointTicks == 0 { // there may be room for copies again
		g.uncopied = true
	}
	if g.uncopied && (g.queue.Len() > 0 || g.hasStalledMember()) {
		g.wake()
	}
	age := now.Sub(g.savedAt)
	if (g.changed && age >= session.SaveInterval || age >= session.IdleInterval && g.progress() != g.savedProgress) && !g.coordinator.backlogged() {
		g.save(nil)
	}
}

func (g *group) save(done func(status)) {
	var leased []delivery
	b := appendCount(nil, len(g.members))
	for _, m := range g.members {
		b = binary.BigEndian.AppendUint64(fields.AppendText(b, m.clientID), m.number)
		leased = append(leased, m.leases()...)
	}
	g.changed, g.savedAt, g.savedProgress = false, g.loop.now, g.progress()
	s := g.snapshot(leased)
	g.coordinator.write(g.key(), append(b, s.encode()...), done)
	g.coordinator.office.copies.settle(g.key(), s.deliveries)
}

func (m *member) endPoll(s status) {
	if m.poll != nil {
		m.poll(&response{Status: s})
		m.poll = nil
	}
}

// settle ends leases. Those whose record the member missed return to the queue, if the group has a copy.
func (m *member) settle(positions, missed []position) {
	for _, p := range positions {
		i := slices.IndexFunc(m.leased.All(), func(d delivery) bool { return d.offset == p.Offset && d.feed.id == p.Shard })
		if i < 0 {
			continue
		}
		d := m.leased.Take(i)
		m.stalled = false
		if i < m.told {
			m.told--
		}
		if slices.Contains(missed, p) {
			m.requeue(d)
		}
		delete(m.copies, d.feed.at(d.offset))
	}
	m.group.changed = true
	m.group.wake()
}

// follow takes the leases back if the member's connection has ended, and removes the member if its session has.
func (m *member) follow(s *session.Record) {
	g := m.group
	if m.token != 0 && m.token != s.Token {
		m.endPoll(statusFenced)
		// A QoS 0 message that the member was sent may have arrived, and must not arrive twice.
		leases := m.leases()
		sent := slices.DeleteFunc(leases[:m.told], func(d delivery) bool { return d.qos == 0 })
		pending := slices.Concat(sent, leases[m.told:], g.queue.All())
		g.queue.Truncate(0)
		g.queue.Push(pending...)
		g.uncopied = true
		m.token, m.leased, m.told = 0, fifo.Queue[delivery]{}, 0
		m.oldest, m.stalled, m.copies = position{}, false, nil
		g.wake()
	}
	if m.number != s.Number {
		m.unlist()
		g.members, g.changed = slices.DeleteFunc(g.members, m.is), true
		if len(g.members) == 0 {
			g.dissolve()
		}
	}
}

func (m *member) is(other *member) bool { return m == other }

func (m *member) unlist() {
	joined := m.group.coordinator.joined
	joined[m.clientID] = slices.DeleteFunc(joined[m.clientID], m.is)
	if len(joined[m.clientID]) == 0 {
		delete(joined, m.clientID)
	}
}
