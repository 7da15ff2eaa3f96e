package coordinator

import (
	"slices"
	"time"

	"millrace/mqtt/call"
	"millrace/mqtt/eventloop"
	"millrace/mqtt/fanout"
	"millrace/mqtt/filter"
	"millrace/mqtt/offline"
	"millrace/mqtt/packet"
	"millrace/mqtt/session"
	"millrace/mqtt/share"
	"millrace/mqtt/stored"
	"millrace/mqtt/topics"
)

// pollDuration is how long a member's long poll waits for messages.
const pollDuration = call.Timeout / 2

const (
	// These are the memory of a group and of a member, without the filter and the session key.
	groupBytes, memberBytes = 450, 200
	// scarceQueueMax is how many messages a group queues while the offline queue has no memory left. The rest waits in the log.
	scarceQueueMax = 8
	// savedMembersRate is about how many members a group writes in a second, since each save has them all.
	savedMembersRate = 1000
)

// Group runs the rules of one shared subscription: it reads the logs for a share.Group, answers the members' calls and
// stores the group. It lasts as long as any member's session.
type Group struct {
	reader      fanout.Reader
	coordinator *coordinator
	filter      string // $share/GROUP/FILTER
	rules       *share.Group[poll]
	starting    []func() // The requests that wait for the group's first positions, or nil once it has started.

	queueBytes    int64 // What its queue counts in offline.Office.Memory.
	savedAt       time.Time
	savedProgress int64
}

type member = share.Member[poll]

// poll is the coordinator's data for a member: its group and its pending long poll.
type poll struct {
	group *Group
	reply func(*call.Response) // nil if no poll is pending
	since time.Time
}

// end answers the pending poll, if there is one, without messages.
func (p *poll) end(s call.Status) {
	if p.reply != nil {
		p.reply(&call.Response{Status: s})
		p.reply = nil
	}
}

func (co *coordinator) newGroup(text string) *Group {
	g := &Group{coordinator: co, filter: text, rules: share.NewGroup[poll](co.log.Feed.ID), savedAt: co.loop.Now}
	g.reader.Init(co.role.router, g)
	co.groups[text] = g
	co.table.Beside += g.cost()
	co.report()
	return g
}

func (co *coordinator) loadGroup(text string, value []byte) {
	g := co.newGroup(text)
	s := g.rules.Load(value, func(id string, number uint64) bool {
		s, ok := co.table.Get(id)
		return ok && s.Number == number
	})
	for _, m := range g.rules.Members() {
		g.list(m)
	}
	if len(s.Subscriptions) == 1 && len(g.rules.Members()) > 0 {
		g.reader.Restore(s, co.claims, nil)
		co.office.Settle(g.key(), s.Deliveries)
	} else {
		g.dissolve()
	}
}

// serveGroup serves call.OpTake, call.OpSettle and call.OpLeave for the session s.
func (co *coordinator) serveGroup(q *call.Request, s *session.Record, reply func(*call.Response)) {
	var m *member
	for _, joined := range co.joined[q.ClientID] {
		if joined.Data.group.filter == q.Filter {
			m = joined
		}
	}
	g, done := co.groups[q.Filter], func(s call.Status) { reply(&call.Response{Status: s}) }
	switch {
	case q.Op != call.OpTake:
		if m != nil {
			m.Data.group.settle(m, q.Positions, q.Missed)
			if q.Op == call.OpLeave {
				m.Data.group.follow(m, &session.Record{})
			}
		}
		done(call.OK)
	case g == nil && len(co.groups) >= call.GroupsMax:
		done(call.Full)
	case m == nil && co.table.Used() > co.table.BytesMax:
		co.refuseForMemory(q.ClientID)
		done(call.Full)
	case g == nil || g.starting != nil:
		if g == nil {
			g = co.newGroup(q.Filter)
			co.catalog.FindEnds(topics.FeedsOf(co.catalog, []*fanout.Subscription{g.subscription()}), g.start)
		}
		g.starting = append(g.starting, func() { co.role.Serve(q, reply) })
	default:
		if m == nil {
			m = g.rules.Join(q.ClientID, s.Number)
			g.list(m)
		}
		g.rules.Connect(m, s.Token, q.Window)
		g.reader.Wake()
		if !q.Wait {
			g.save(done)
			return
		}
		m.Data.end(call.OK)
		m.Data.reply, m.Data.since = reply, co.loop.Now
		if q.Repeated {
			m.Resend()
		}
	}
}

// Filter returns the group's filter, in the form $share/GROUP/FILTER.
func (g *Group) Filter() string { return g.filter }

// Attended reports whether any member is connected.
func (g *Group) Attended() bool { return g.rules.Attended() }

func (g *Group) cost() int64 { return int64(groupBytes + 4*filter.Cost(g.filter)) }

// account brings the memory of the group's queue up to date in the budget of the offline queue.
func (g *Group) account(queueBytes int64) {
	g.coordinator.office.Charge(queueBytes - g.queueBytes)
	g.queueBytes = queueBytes
}

// key returns the group's key in mqtt.sessions, under which it also holds its copies.
func (g *Group) key() string { return stored.InternalKey + g.filter }

func (g *Group) subscription() *fanout.Subscription {
	return &fanout.Subscription{Filter: packet.Unshared(g.filter), Options: 1 | packet.RetainAsPublished}
}

// start begins reading at the log ends, and serves the requests that waited for that.
func (g *Group) start(ends []stored.Position) {
	requests := g.starting
	g.starting = nil
	if !g.coordinator.closed {
		g.reader.Add(g.subscription())
		g.reader.AttachAt(ends, g.reader.Subscriptions())
	}
	for _, serve := range requests {
		serve()
	}
	if len(g.rules.Members()) == 0 && !g.coordinator.closed {
		g.dissolve()
	}
}

// list adds a new member to coordinator.joined.
func (g *Group) list(m *member) {
	m.Data.group = g
	g.coordinator.table.Beside += int64(memberBytes + len(m.ID))
	g.coordinator.joined[m.ID] = append(g.coordinator.joined[m.ID], m)
}

func (g *Group) unlist(m *member) {
	g.coordinator.table.Beside -= int64(memberBytes + len(m.ID))
	joined := g.coordinator.joined
	joined[m.ID] = slices.DeleteFunc(joined[m.ID], func(other *member) bool { return other == m })
	if len(joined[m.ID]) == 0 {
		delete(joined, m.ID)
	}
}

// follow takes a member's leases back if its connection has ended, and removes the member if its session has ended. s is
// the current state of the session.
func (g *Group) follow(m *member, s *session.Record) {
	if m.Token() != 0 && m.Token() != s.Token {
		m.Data.end(call.Fenced)
		g.rules.Disconnect(m)
		g.reader.Wake()
	}
	if m.Number != s.Number {
		g.unlist(m)
		g.rules.Remove(m)
		if len(g.rules.Members()) == 0 {
			g.dissolve()
		}
	}
}

func (g *Group) settle(m *member, positions, missed []stored.Position) {
	for _, p := range g.rules.Settle(m, positions, missed) {
		if f := g.coordinator.catalog.Feed(p.Shard); f.Topic != nil {
			g.Overtaken(f, 1)
		}
	}
	g.reader.Wake()
}

func (g *Group) stop() {
	for _, m := range g.rules.Members() {
		m.Data.end(call.Retry)
		g.unlist(m)
	}
	g.rules.RemoveAll()
	g.reader.Close()
}

func (g *Group) dissolve() {
	co := g.coordinator
	g.stop()
	delete(co.groups, g.filter)
	co.table.Beside -= g.cost()
	g.account(0)
	co.Write(g.key(), nil, nil)
	co.office.Settle(g.key(), nil)
	co.report()
}

// Full implements fanout.Sink.
func (g *Group) Full() bool {
	if g.coordinator.office.OutOfMemory() {
		return g.rules.Full(scarceQueueMax, 0)
	}
	return g.rules.Full(fanout.QueueMax, g.coordinator.loop.Config.QueueMessagesMax)
}

// Accept implements fanout.Sink. QoS 0 messages are dropped while no member is connected.
func (g *Group) Accept(m *topics.Message, qos, flags byte) {
	if qos > 0 || g.rules.Attended() && !g.coordinator.role.router.SkipsStale(m, qos) {
		g.rules.Accept(stored.Delivery{Shard: m.Feed.ID, Offset: m.Offset, QoS: qos, Flags: flags})
		g.account(g.rules.QueueBytes())
		g.reader.Wake()
	}
}

// Overtaken implements fanout.Sink. The group skips the deleted records.
func (g *Group) Overtaken(f *topics.Feed, records int64) {
	l := g.coordinator.loop
	l.Metrics.Overtaken.Add(records)
	l.Warn("records were deleted before a shared MQTT subscription read them; raise the topic's retention to keep them",
		"group", g.filter, "topic", f.Topic.Name, "partition", f.ID.Partition, "records", records)
}

// Truncated implements fanout.Sink.
func (g *Group) Truncated(f *topics.Feed, end int64) { g.rules.Truncated(f.ID, end) }

// Backlog implements fanout.Sink. Leased messages are counted by the members' connections.
func (g *Group) Backlog() (queued, inflight int) { return len(g.rules.Queue()), 0 }

// Run implements fanout.Sink.
func (g *Group) Run() {
	g.rules.Lease()
	if g.coordinator.groups[g.filter] == g {
		g.account(g.rules.QueueBytes())
	}
	for _, m := range g.rules.Connected() {
		if m.Data.reply == nil {
			continue
		}
		unsent := m.TakeUnsent()
		if len(unsent) == 0 {
			continue
		}
		r := &call.Response{Messages: make([]call.Reference, len(unsent))}
		for i, d := range unsent {
			r.Messages[i] = call.Reference{Position: d.Position(), QoS: d.QoS, Retain: d.Flags&stored.FlagRetain != 0}
		}
		m.Data.reply(r)
		m.Data.reply = nil
	}
	g.reader.CatchUp()
	g.copyWaiting()
}

func (g *Group) sweep() {
	l := g.coordinator.loop
	for _, m := range g.rules.Connected() {
		if l.Now.Sub(m.Data.since) > pollDuration {
			m.Data.end(call.OK)
		}
	}
	if l.Every(eventloop.CheckpointTicks) {
		g.rules.RetryCopies()
		g.rules.Trim()
	}
	if g.rules.WantsCopies() {
		g.reader.Wake()
	}
	age, interval := l.Now.Sub(g.savedAt), session.SaveInterval*time.Duration(1+len(g.rules.Members())/savedMembersRate)
	due := g.rules.Changed() && age >= interval || age >= session.IdleInterval && g.reader.Progress() != g.savedProgress
	if due && !g.coordinator.Overloaded() {
		g.save(nil)
	}
}

func (g *Group) save(done func(call.Status)) {
	co := g.coordinator
	g.savedAt, g.savedProgress = co.loop.Now, g.reader.Progress()
	s := g.reader.Snapshot(g.reader.Subscriptions())
	co.Write(g.key(), g.rules.Save(s), done)
	co.office.Settle(g.key(), s.Deliveries)
}

// copyWaiting copies the messages that nobody is about to deliver out of retention's reach.
func (g *Group) copyWaiting() {
	co := g.coordinator
	if co.office.Congested() {
		return
	}
	wanted := g.rules.BeginCopy(func(d stored.Delivery) bool {
		return co.office.Perishable(d) && g.reader.Located(co.catalog.Feed(d.Shard))
	})
	if len(wanted) == 0 {
		return
	}
	co.rescue(g.key(), wanted, func(made offline.Rescued) {
		if co.closed || co.groups[g.filter] != g {
			co.office.Discard(made)
			return
		}
		if len(made) == 0 {
			g.rules.EndCopy(nil)
		} else {
			g.rules.EndCopy(co.office.Assign(g.key(), made))
			g.save(nil)
		}
		g.reader.Wake()
	})
}

// lost returns a feed in which retention has deleted a queued message, or records that a full queue had no room for, and
// their number. A position that is merely old, as after a crash, does not count: the group may have been owed nothing.
func (g *Group) lost() (*topics.Feed, int64) {
	co := g.coordinator
	for _, d := range g.rules.Queue() {
		if d.QoS > 0 && co.office.Lost(d) {
			return co.catalog.Feed(d.Shard), 1
		}
	}
	if g.Full() {
		for f, at := range g.reader.Behind {
			if start := f.Extent().Start; f.Topic != nil && at >= 0 && at < start {
				return f, start - at
			}
		}
	}
	return nil, 0
}

// abandonIfLost ends the offline sessions that subscribe with QoS 1, if the group has lost messages while no member was
// connected.
func (g *Group) abandonIfLost() {
	co := g.coordinator
	f, records := g.lost()
	if f == nil || g.Attended() {
		return
	}
	g.Overtaken(f, records)
	for _, m := range slices.Clone(g.rules.Members()) {
		if s, ok := co.table.Get(m.ID); ok && s.Token == 0 && g.owes(&s) {
			co.office.End(co.loop.Millis(), m.ID, s, g.key())
		}
	}
}

// owes reports whether a session subscribes to the group with a QoS above 0.
func (g *Group) owes(s *session.Record) bool {
	state, _ := stored.ParseState(s.Body)
	return slices.ContainsFunc(state.Subscriptions, func(sub stored.Subscription) bool {
		return sub.Filter == g.filter && sub.Options.QoS() > 0
	})
}
