package session_test

import (
	"fmt"
	"slices"
	"strings"

	"millrace/mqtt/filter"
	"millrace/mqtt/offline"
	"millrace/mqtt/offline/offlinetest"
	"millrace/mqtt/packet"
	. "millrace/mqtt/session"
	"millrace/mqtt/stored"
)

// owed is a delivery of the record at an offset of the world's log.
type owed struct {
	offset int
	flow   Flow
	copy   int64 // The offset of its copy in the log of sessions, or 0. No copy is that log's first record.
}

func (d owed) stored() stored.Delivery {
	s := stored.Delivery{Shard: offlinetest.Topic, Offset: int64(d.offset), ID: d.flow.ID, QoS: d.flow.QoS}
	if d.copy != 0 {
		s.Shard, s.Offset = offlinetest.Home, d.copy
	}
	if d.flow.Released {
		s.Flags = stored.FlagReleased
	}
	return s
}

func (d owed) Flow() Flow { return d.flow }

func (d owed) WithFlow(f Flow) owed {
	d.flow.ID, d.flow.Released = f.ID, f.Released
	return d
}

// state is the part of a connection that is stored with its session. It has one subscription at most.
type state struct {
	progress Progress
	filter   string
	qos      byte
	next     int
	queue    []owed
}

// wire is a packet to a client. The zero wire closes the connection.
type wire struct {
	kind    byte
	id      uint16
	reason  packet.Reason
	present bool
	dup     bool
	message

	// Only the simulation's checks see these.
	number uint64 // CONNACK: of the session
	offset int    // PUBLISH: of the record; SUBACK: where the subscription begins
}

func (p wire) String() string {
	name := [...]string{
		0: "closed", 2: "CONNACK", "PUBLISH", "PUBACK", "PUBREC", "PUBREL", "PUBCOMP", 9: "SUBACK", 13: "PINGRESP", "DISCONNECT",
	}[p.kind>>4]
	words := []string{name}
	add := func(wanted bool, format string, args ...any) {
		if wanted {
			words = append(words, fmt.Sprintf(format, args...))
		}
	}
	add(p.kind == packet.TypePublish, "%s %s qos=%d", p.name, p.payload, p.qos)
	add(p.id != 0, "id=%d", p.id)
	add(p.dup, "dup")
	add(p.present, "session-present")
	add(p.reason != packet.Success, "reason=%#x", byte(p.reason))
	return strings.Join(words, " ")
}

// conn drives a Client as client.Conn does.
type conn struct {
	Client[owed]
	state
	w       *world
	name    string
	id      string
	token   uint64
	number  uint64
	holder  Address
	present int // QoS 0 messages below it were published while the client was away
	receive func(wire)
	stall   offline.Stall

	heard, savedAt    int64
	savedNext         int
	pending, withheld []wire
	deferred          []func(saved bool)
	unread            []func() packet.Reason
	settled           func()
	evictors          []func()
	busy              bool
	closed, dead      bool
	released          bool
}

const worldQueueMax = 8

func (w *world) dial(name string, node int32) *conn {
	w.tokens++
	c := &conn{w: w, name: name, token: w.tokens, holder: Address{Node: node, Epoch: w.epochs[node]}, heard: w.now, receive: func(wire) {}}
	w.conns = append(w.conns, c)
	return c
}

// input sends a packet, which serve handles when the connection reads it.
func (c *conn) input(serve func() packet.Reason) {
	if !c.dead {
		c.w.schedule(laneInput, c, func() { c.unread = append(c.unread, serve) })
	}
}

func (c *conn) transmit(packets []wire) {
	for _, p := range packets {
		c.w.schedule(laneOutput, c, func() {
			c.w.note("%s <- %v", c.name, p)
			c.receive(p)
		})
	}
}

func (c *conn) write(p wire) {
	if !c.closed {
		c.pending = append(c.pending, p)
	}
}

func (c *conn) run() {
	for len(c.unread) > 0 && !c.busy && !c.Throttled() && !c.closed {
		serve := c.unread[0]
		c.unread, c.heard = c.unread[1:], c.w.now
		if fault := serve(); fault != packet.Success {
			c.end(fault)
		}
	}
	c.Answer(false, func(a Answer) {
		if _, ok := a.Append(nil, c.Version); ok {
			c.write(wire{kind: a.Kind, id: a.ID, reason: a.Reason})
		} else {
			c.end(a.Reason)
		}
	})
	if c.Phase() == Serving && !c.closed {
		c.deliver()
	}
	if c.SaveIsDue() {
		c.save()
	}
	switch f := c.settled; {
	case c.closed:
		c.release()
	case !c.Withholds():
		c.transmit(c.pending)
		c.pending = nil
		if f != nil && c.Settled() {
			c.settled, c.busy = nil, false
			f()
			c.run()
		}
	}
}

func (c *conn) whenSettled(f func()) { c.busy, c.settled = true, f }

func (c *conn) end(reason packet.Reason) {
	if c.closed {
		return
	}
	if c.Withholds() {
		c.pending, c.withheld = nil, nil
	}
	if b := c.Farewell(reason); len(b) > 0 {
		c.write(wire{kind: b[0], reason: packet.Reason(b[min(3, len(b)-1)])})
	}
	c.transmit(append(c.pending, wire{}))
	c.closed, c.heard, c.pending = true, c.w.now, nil
}

func (c *conn) sweep() {
	if c.Phase() == Serving && c.busy && !c.closed {
		c.heard = c.w.now
	}
	if reason := c.Timeout(c.w.since(c.heard)); reason != packet.Success {
		c.end(reason)
	}
	for range c.OverduePings() {
		c.write(wire{kind: packet.TypePingresp})
	}
	c.Age(c.w.since(c.savedAt), func() bool { return c.next != c.savedNext })
	if exposed := c.exposed(); len(exposed) == 0 || c.closed || !c.Persistent() || c.w.queueLimits.MessagesMax == 0 {
		c.stall = offline.Stall{}
	} else if c.stall.Observe(exposed[0]) {
		c.RequestSave()
	}
}

// exposed returns the deliveries that need a copy to outlive retention.
func (c *conn) exposed() (list []stored.Position) {
	for _, d := range slices.Concat(c.Inflight(), c.queue) {
		if s := d.stored(); s.QoS > 0 && s.NeedsRecord() && d.copy == 0 {
			list = append(list, s.Position())
		}
	}
	return list
}

func (c *conn) onConnect(p packet.Connect) (refusal packet.Reason) {
	c.Version = p.Version
	c.id, _, refusal = c.Negotiate(&p, &c.w.limits, func() string { return "auto" })
	if refusal == packet.Success {
		c.busy = true
		c.Acquire()
		c.acquire(p, 0)
	}
	return refusal
}

func (c *conn) acquire(p packet.Connect, evicted uint64) {
	w, claim := c.w, c.Claim(c.token)
	claim.Holder = c.holder
	if p.Will != nil {
		claim.Will = fmt.Appendf(nil, "%s %s", p.Will.Name, p.Will.Payload)
	}
	decide := func(bool) Decision {
		if !p.CleanStart {
			w.queue.Office.HandOver(w.now, c.id)
		}
		return w.registry.Acquire(w.now, c.id, claim, p.CleanStart, evicted)
	}
	w.ask(c, &c.closed, request{decide: decide}, func(s Status, r response) {
		if s == Held && !c.closed {
			w.evict(r.Token, func() {
				if !c.dead {
					w.schedule(laneReplies, c, func() { c.acquire(p, r.Token) })
				}
			})
			return
		}
		c.EndCall()
		if s != OK || c.closed {
			c.end(packet.QuotaExceeded)
			return
		}
		c.restore(r.Body)
		if w.chance(2) { // with several partitions, messages that are read again get other identifiers
			c.progress.LastID -= 3
		}
		c.Resume(c.progress)
		c.number, c.present, c.heard, c.savedAt, c.busy = r.Number, len(w.log), w.now, w.now, false
		c.transmit([]wire{{kind: packet.TypeConnack, present: r.Number != c.token, number: r.Number}})
	})
}

// evict runs done when the connection with the token has released its session or died.
func (w *world) evict(token uint64, done func()) {
	i := slices.IndexFunc(w.conns, func(c *conn) bool { return c.token == token })
	if i < 0 {
		done()
		return
	}
	c := w.conns[i]
	if !c.closed {
		c.Evict()
		c.end(packet.TakenOver)
	}
	c.evictors = append(c.evictors, done)
}

func (c *conn) restore(body []byte) {
	s, err := stored.ParseState(body)
	if err != nil {
		panic(err)
	}
	c.progress = s.Progress
	for _, sub := range s.Subscriptions {
		c.filter, c.qos, c.next = sub.Filter, sub.Options.QoS(), int(s.Positions[0].Offset)
	}
	for _, d := range s.Deliveries {
		offset, _ := c.w.logs.Original(d)
		o := owed{offset: int(offset), flow: Flow{ID: d.ID, QoS: d.QoS, Released: d.Flags&stored.FlagReleased != 0}}
		if d.Shard == offlinetest.Home {
			o.copy = d.Offset
		}
		c.queue = append(c.queue, o)
	}
}

func (c *conn) claim(withState bool) Record {
	claim := c.Claim(c.token)
	if !withState {
		return claim
	}
	s := stored.State{Progress: c.Progress()}
	if c.filter != "" {
		s.Subscriptions = []stored.Subscription{{Filter: c.filter, Options: packet.Options(c.qos)}}
		s.Positions = []stored.Position{{Shard: offlinetest.Topic, Offset: int64(c.next)}}
	}
	for _, d := range slices.Concat(c.Inflight(), c.queue) {
		if d.flow.QoS > 0 {
			s.Deliveries = append(s.Deliveries, d.stored())
		}
	}
	claim.Body = s.Encode()
	return claim
}

func (c *conn) save() {
	w, update, covered := c.w, c.claim(c.Persistent()), c.deferred
	commitsOutput := c.BeginSave()
	if commitsOutput {
		c.withheld, c.pending = c.pending, nil
	}
	c.savedAt, c.savedNext = w.now, c.next
	q := request{decide: func(bool) Decision { return w.registry.Save(c.id, update) }}
	if c.Persistent() && c.stall.TakeDue() {
		q.stalled = c.exposed()
	}
	w.ask(c, nil, q, func(s Status, r response) {
		if s == Full {
			c.end(packet.QuotaExceeded)
		} else if s != OK {
			c.end(packet.TakenOver)
		}
		for _, list := range [][]owed{c.Inflight(), c.queue} {
			for i, d := range list {
				if offset, ok := r.copies[d.stored().Position()]; ok {
					list[i].copy = offset
				}
			}
		}
		c.EndCall()
		c.transmit(c.withheld)
		c.withheld, c.deferred = nil, c.deferred[len(covered):]
		for _, proceed := range covered {
			proceed(s == OK)
		}
	})
}

func (c *conn) release() {
	w := c.w
	if !c.MayRelease(w.since(c.heard)) {
		return
	}
	forget := func(Status, response) {
		c.released, w.conns = true, slices.DeleteFunc(w.conns, func(other *conn) bool { return other == c })
		for _, done := range c.evictors {
			done()
		}
	}
	handback := c.Release()
	if !handback.Acquired {
		forget(OK, response{})
		return
	}
	last := c.claim(handback.SaveState)
	decide := func(repeated bool) Decision {
		return w.registry.Release(w.now, c.id, last, handback.DiscardWill, repeated)
	}
	w.ask(c, nil, request{decide: decide}, forget)
}

func (c *conn) onDisconnect(body []byte) packet.Reason {
	fault := c.Disconnect(body, &c.w.limits)
	if fault == packet.Success {
		c.whenSettled(func() { c.end(packet.Success) })
	}
	return fault
}

func (c *conn) onSubscribe(filter string, qos byte) packet.Reason {
	c.whenSettled(func() {
		if c.filter == "" {
			c.next = len(c.w.log)
		}
		c.filter, c.qos = filter, qos
		c.Gate()
		c.write(wire{kind: packet.TypeSuback, offset: len(c.w.log)})
	})
	return packet.Success
}

func (c *conn) onPublish(p *packet.Publish) packet.Reason {
	switch {
	case c.MayRepeat(p):
		c.whenSettled(func() {
			recognition, r := c.Recognize(p)
			inLog := slices.ContainsFunc(c.w.log, func(m message) bool { return m.publisher == c.number && m.serial == r.Serial })
			if recognition == Stored || recognition == InDoubt && inLog {
				c.Repeated(p.ID)
			} else {
				c.publish(p)
			}
		})
	case c.Exceeds(p, c.w.limits.ReceiveMax):
		return packet.ReceiveMaxExceeded
	default:
		c.publish(p)
	}
	return packet.Success
}

// publish refuses the name "forbidden".
func (c *conn) publish(p *packet.Publish) {
	w, ticket := c.w, c.Accept(p, packet.Success)
	m := message{name: string(p.Name), payload: string(p.Payload), qos: p.QoS, publisher: c.number}
	if m.name == "forbidden" {
		c.Published(ticket, packet.NotAuthorized)
		return
	}
	if seconds, ok := p.Properties.Number(packet.MessageExpiry); ok {
		m.expiresAt = w.now + 1000*int64(seconds)
	}
	if p.QoS == 2 {
		m.serial = c.Receive(w.now, p, ticket, 1)
	}
	proceed := func(saved bool) {
		if !saved {
			c.Published(ticket, packet.Unspecified)
			return
		}
		w.schedule(laneAppends, c, func() {
			if !c.Fenced() {
				w.append(m)
			}
			w.schedule(laneReplies, c, func() {
				if c.Fenced() { // whether or not the message is in the log
					c.Published(ticket, packet.Unspecified)
				} else {
					c.Published(ticket, packet.Success)
				}
			})
		})
	}
	if p.QoS == 2 && c.Persistent() || len(c.deferred) > 0 {
		c.deferred = append(c.deferred, proceed)
		c.RequestSave()
	} else {
		proceed(true)
	}
}

func (c *conn) onAck(kind byte, id uint16, reason packet.Reason) packet.Reason {
	if kind == packet.TypePubrel {
		c.Pubrel(id)
		return packet.Success
	}
	_, ack := c.Acknowledge(kind, id, reason, c.queue)
	if ack.Unqueue >= 0 {
		c.queue = slices.Delete(c.queue, ack.Unqueue, ack.Unqueue+1)
	}
	if ack.Pubrel {
		c.write(wire{kind: packet.TypePubrel, id: id})
	}
	return ack.Fault
}

func (c *conn) deliver() {
	for len(c.queue) > 0 && !c.Blocks(c.queue[0].flow.QoS) && !c.closed {
		d := c.queue[0]
		c.queue = c.queue[1:]
		if _, exists := c.w.logs.Original(d.stored()); exists || d.flow.Released {
			c.send(d)
			continue
		}
		// As in client.Conn, only a deleted original ends the session. A missing copy is skipped, which the checks notice.
		if d.flow.QoS > 0 && d.copy == 0 {
			c.abandon()
		}
		c.skip(d)
	}
	for ; c.filter != "" && c.next < len(c.w.log) && len(c.queue) < worldQueueMax && !c.closed; c.next++ {
		if int64(c.next) < c.w.logs.Start {
			c.abandon()
			continue
		}
		m := c.w.log[c.next]
		d := owed{offset: c.next, flow: Flow{Name: NameHash([]byte(m.name)), QoS: min(m.qos, c.qos)}}
		switch {
		case !filter.Match(c.filter, []byte(m.name)), d.flow.QoS == 0 && c.next < c.present:
		case c.GoesFirst(d.flow.QoS, []byte(m.name), c.queue):
			c.send(d)
		default:
			c.queue = append(c.queue, d)
		}
	}
}

// abandon ends a persistent session that retention has overtaken.
func (c *conn) abandon() {
	if c.Persistent() {
		c.w.note("%s abandons its session", c.name)
		c.w.onAbandon(c.id, c.number)
		c.Expiry = 0
		c.end(packet.QuotaExceeded)
	}
}

func (c *conn) skip(d owed) {
	pubrel := c.Skip(d)
	if pubrel {
		c.write(wire{kind: packet.TypePubrel, id: d.flow.ID})
	}
}

func (c *conn) send(d owed) {
	m := c.w.log[d.offset]
	if d.flow.Released || d.flow.Expired(m.expiresAt, c.w.now) {
		c.skip(d)
		return
	}
	p := wire{kind: packet.TypePublish, message: m, offset: d.offset, dup: d.flow.ID != 0}
	p.qos = d.flow.QoS
	if p.qos > 0 {
		p.id = c.Send(d)
	}
	c.write(p)
}
