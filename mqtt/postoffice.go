package mqtt

import (
	"cmp"
	"slices"

	"millrace/internal/fifo"
	"millrace/meta/cluster"
	"millrace/mqtt/session"
)

const (
	// tailsKey is the key of the post office's checkpoint in mqtt.sessions, after internalKey.
	tailsKey = "tails"

	// mailboxesBytesMax bounds the memory of all mailboxes, by these estimates. Further sessions get none.
	mailboxesBytesMax = 1 << 30
	mailboxBytes      = 400
	filterBytes       = 200 // and 8 for each byte of filterCost

	tickOpensMax = 5000      // sessions that one tick examines after a failover
	tickBytesMax = 512 << 10 // of mailboxes saved in a tick, on average
)

// postOffice runs a mailbox for each offline session that can be owed messages. They all share the loop's tails.
//
// A mailbox is saved when it gets messages or falls behind, and otherwise not: its state is marked as followed instead,
// which means that it is owed nothing more below the checkpoint of the tails. So a checkpoint is written only after the
// mailboxes that changed before it was taken.
type postOffice struct {
	coordinator *coordinator
	copies      copies
	open        map[string]*mailbox
	bytes       int
	unsaved     fifo.Queue[*mailbox]
	stalled     fifo.Queue[*mailbox] // wait for the log, for room or for the retained view

	bucket    int            // of the sessions that are examined next, after a failover
	inherited []*messageCopy // held until then

	tails  []position // the last checkpoint
	next   []position // the one that waits for mailboxes to be saved
	before int        // how many of them; -1: not yet counted
	debt   int        // bytes saved beyond tickBytesMax
}

func (o *postOffice) init(co *coordinator) {
	*o = postOffice{coordinator: co, copies: newCopies(co), open: map[string]*mailbox{}}
}

func (o *postOffice) load(tails []byte, copies map[uint64]*messageCopy) {
	o.tails, o.inherited = parsePositions(tails), o.copies.adopt(copies)
}

// keepsQueues reports whether all nodes know copies, and sessions that end for lost messages.
func (l *loop) keepsQueues() bool { return l.image.Level >= cluster.LevelEnforced }

func (o *postOffice) stop() {
	for _, m := range o.open {
		o.close(m)
	}
}

func (o *postOffice) congested() bool {
	return o.copies.bytes >= o.coordinator.loop.server.config.QueueBytesMax || o.coordinator.log.backlogged()
}

func (o *postOffice) list(m *mailbox) {
	if !m.listed {
		m.listed = true
		o.unsaved.Push(m)
	}
}

func (o *postOffice) stall(m *mailbox) {
	if !m.stalled {
		m.stalled = true
		o.stalled.Push(m)
	}
}

// adopt notes the copies of a stored session, and gives it a mailbox if it is offline and needs one.
func (o *postOffice) adopt(id string, s *session.Record) {
	l := o.coordinator.loop
	state, _ := l.parseState(s.Body)
	o.copies.settle(id, state.deliveries)
	cost := mailboxBytes + len(id)
	for _, sub := range state.subscriptions {
		cost += filterBytes + 8*filterCost(sub.filter)
	}
	switch {
	case s.Token != 0 || !state.queues():
		return
	case state.followed: // it rests on the checkpoint, so it cannot do without
	case l.server.config.QueueMessagesMax == 0:
		return
	case o.bytes+cost > mailboxesBytesMax:
		l.server.warn("too many offline MQTT sessions to keep their messages beyond retention: lower millrace.mqtt.session.expiry.max")
		return
	}
	m := &mailbox{office: o, id: id, cost: int32(cost), followed: state.followed}
	m.loop, m.sink, m.number, m.offline, o.open[id] = l, m, s.Number, true, m
	o.bytes += cost
	if state.followed {
		state.positions = o.advance(state)
	}
	m.restore(state, o.coordinator.claims, nil)
	m.owing = linkOwing(m.subscriptions)
	m.placeBarrier(m.owing)
}

// advance returns the positions of a followed state, moved up to the checkpoint.
func (o *postOffice) advance(s *state) (positions []position) {
	for _, f := range o.coordinator.loop.feedsOf(s.subscriptions, false) {
		p := s.start(f, o.coordinator.claims)
		if tail, ok := searchPosition(o.tails, f.id); ok && cmp.Or(cmp.Compare(tail.Epoch, p.Epoch), cmp.Compare(tail.Offset, p.Offset)) > 0 {
			p = tail
		}
		positions = append(positions, p)
	}
	return positions
}

func (o *postOffice) close(m *mailbox) {
	if !m.closed {
		m.closed = true
		o.bytes -= int(m.cost)
		delete(o.open, m.id)
		m.loop.later(m.close) // a match may be using its subscriptions
	}
}

// refresh puts the progress of a session's mailbox into a record that is about to be stored.
func (o *postOffice) refresh(id string, s *session.Record) {
	if m := o.open[id]; m != nil && s.Token == 0 {
		complete := false
		m.followed = m.following()
		s.Body, complete = m.encode(s.Body, m.followed)
		m.changed = !complete
		if m.changed {
			o.list(m)
		}
		o.debt += len(s.Body)
	}
}

// follow opens and closes mailboxes, and releases copies, after a session has been stored. value is nil if it has ended.
func (o *postOffice) follow(id string, value []byte) {
	s, _ := session.ParseRecord(value)
	m, offline := o.open[id], s.Token == 0 && s.Number != 0
	if m != nil && offline {
		return
	} else if m != nil {
		o.close(m)
	}
	switch holds := len(o.copies.held[id]) > 0; {
	case s.Number == 0 || s.Number == s.Token && len(s.Body) == 0: // it has ended, or begins anew
		o.copies.settle(id, nil)
	case len(s.Body) > 0 && (offline || holds) && o.coordinator.loop.keepsQueues():
		o.adopt(id, &s)
	}
}

// handOver brings an offline session up to date for a client that asks for it. One that has lost messages ends.
func (o *postOffice) handOver(id string) {
	co, l := o.coordinator, o.coordinator.loop
	if s, _ := co.table.Get(id); s.Token == 0 && l.keepsQueues() {
		for _, m := range slices.Clone(co.joined[id]) {
			m.group.abandonIfLost()
		}
	}
	s, ok := co.table.Get(id)
	if !ok || s.Token != 0 || len(s.Body) == 0 || !l.keepsQueues() {
		return
	}
	if o.open[id] == nil && o.bucket < tableBuckets {
		o.adopt(id, &s)
	}
	if m := o.open[id]; m != nil {
		s.Body, _ = m.encode(s.Body, false)
		co.table.Put(id, s.Encode())
		s, _ = co.table.Get(id)
	}
	state, _ := l.parseState(s.Body)
	if f, records := state.lost(l, co.claims); f != nil {
		f.reportOvertaken(records)
		o.end(id, s, id)
	}
}

// lost returns a feed in which retention has deleted records that the session may be owed, and how many.
func (s *state) lost(l *loop, claims claimTimes) (*feed, int64) {
	for _, d := range s.deliveries {
		if d.perishable() && d.offset < d.feed.extent().start {
			return d.feed, 1
		}
	}
	queueing := slices.DeleteFunc(slices.Clone(s.subscriptions), func(sub *subscription) bool { return !sub.queues() })
	for _, f := range l.feedsOf(queueing, false) {
		if at, start := s.start(f, claims).Offset, f.extent().start; at >= 0 && at < start {
			return f, start - at
		}
	}
	return nil, 0
}

// end ends an offline session, so that its client learns of the loss from CONNACK. holder names who lacked the copies: the
// session or its group.
func (o *postOffice) end(id string, s session.Record, holder string) {
	count, bytes := o.copies.usage(holder)
	o.coordinator.loop.reportAbandoned(id, count, max(bytes*sessionShare, o.copies.bytes))
	s.Expiry, s.Body = 0, nil
	if m := o.open[id]; m != nil {
		o.close(m)
	}
	o.coordinator.store(id, s, nil)
}

func (o *postOffice) tick() {
	co, l := o.coordinator, o.coordinator.loop
	l.server.metrics.queuedBytes.Store(o.copies.bytes)
	if !l.keepsQueues() || !co.view.loaded {
		return
	}
	for n := o.stalled.Len(); n > 0 && !o.congested(); n-- {
		m := o.stalled.Take(0)
		m.stalled = false
		m.wake()
	}
	o.debt = max(o.debt-tickBytesMax, 0)
	if o.adoptAll() {
		o.checkpoint()
	}
}

// adoptAll goes on through the sessions that the coordinator has loaded, and reports whether it is done.
func (o *postOffice) adoptAll() bool {
	table := &o.coordinator.table
	for seen := 0; o.bucket < tableBuckets; o.bucket++ {
		if seen >= tickOpensMax {
			return false
		}
		table.Each(o.bucket, func(id []byte, s session.Record) {
			seen++
			if o.open[string(id)] == nil && len(s.Body) > 0 {
				o.adopt(string(id), &s)
			}
		})
	}
	o.copies.release(o.inherited)
	o.inherited = nil
	return true
}

// checkpoint saves the changed mailboxes and then the tails, spread over ticks.
func (o *postOffice) checkpoint() {
	co := o.coordinator
	if o.next != nil {
		if o.before < 0 { // mailboxes that the tails had left behind are listed by now
			o.before = o.unsaved.Len()
		}
		for ; o.before > 0; o.before-- {
			if o.debt > tickBytesMax || co.log.backlogged() {
				return
			}
			m := o.unsaved.Take(0)
			m.listed = false
			o.save(m)
		}
		co.write(internalKey+tailsKey, encodePositions(o.next), nil)
		o.tails, o.next = o.next, nil
	}
	if o.unsaved.Len() > 0 || len(o.open) > 0 && o.outdated() {
		o.next, o.before = o.takeTails(), -1
	}
}

// flush writes a last checkpoint before the node stops. done may run before flush returns.
func (o *postOffice) flush(done func(status)) {
	if len(o.open) == 0 {
		done(statusOK)
		return
	}
	adopted := o.coordinator.view.loaded && o.adoptAll()
	for _, m := range o.open {
		o.save(m)
	}
	o.next = nil
	if adopted { // sessions that are not yet examined rest on the last checkpoint
		o.tails = o.takeTails()
	}
	o.coordinator.write(internalKey+tailsKey, encodePositions(o.tails), done)
}

func (o *postOffice) takeTails() []position {
	tails := []position{}
	for _, f := range o.coordinator.loop.feeds {
		if f.live > 0 {
			tails = append(tails, position{f.id, f.next, f.epoch})
		}
	}
	slices.SortFunc(tails, func(a, b position) int { return compareShards(a.Shard, b.Shard) })
	return tails
}

// outdated reports whether the tails have moved and the checkpoint is due, or in danger of being overtaken by retention.
func (o *postOffice) outdated() bool {
	l := o.coordinator.loop
	for _, f := range l.feeds {
		if f.live == 0 {
			continue
		}
		if p, _ := searchPosition(o.tails, f.id); p.Offset != f.next {
			if e := f.extent(); l.ticks%checkpointTicks == 0 || p.Offset < (e.start+e.end)/2 {
				return true
			}
		}
	}
	return false
}

func (o *postOffice) save(m *mailbox) {
	if !m.closed && (m.changed || m.followed != m.following()) {
		s, _ := o.coordinator.table.Get(m.id)
		o.coordinator.store(m.id, s, nil)
	}
}
