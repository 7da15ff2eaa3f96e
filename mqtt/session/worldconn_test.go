package session

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"millrace/mqtt/filter"
	"millrace/mqtt/packet"
)

// owed is a delivery of the record at an offset of the world's log.
type owed struct {
	offset int
	flow   Flow
}

func (d owed) Flow() Flow { return d.flow }

func (d owed) WithFlow(f Flow) owed {
	d.flow.ID, d.flow.Released = f.ID, f.Released
	return d
}

// state is a stored session. It has one subscription at most.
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
	name := [...]string{0: "closed", 2: "CONNACK", "PUBLISH", "PUBACK", "PUBREC", "PUBREL", "PUBCOMP", 9: "SUBACK", 13: "PINGRESP", "DISCONNECT"}[p.kind>>4]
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

// conn does with a Client what the conn of package mqtt does.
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
	w.ask(c, &c.closed, func(bool) Decision { return w.registry.Acquire(w.now, c.id, claim, p.CleanStart, evicted) }, func(s Status, r Record) {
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
		if i, err := strconv.Atoi(string(r.Body)); err == nil {
			c.state = w.states[i].clone()
		}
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

// clone keeps what is stored.
func (s state) clone() state {
	s.progress.Received = maps.Clone(s.progress.Received)
	for id, r := range s.progress.Received {
		r.ticket = 0
		s.progress.Received[id] = r
	}
	s.queue = slices.DeleteFunc(slices.Clone(s.queue), func(d owed) bool { return d.flow.QoS == 0 })
	for i := range s.queue {
		s.queue[i].flow.Name = 0
	}
	return s
}

func (c *conn) claim(withState bool) Record {
	claim, s := c.Claim(c.token), c.state
	if withState {
		s.progress, s.queue = c.Progress(), slices.Concat(c.Inflight(), c.queue)
		claim.Body = fmt.Appendf(nil, "%06d", len(c.w.states))
		c.w.states = append(c.w.states, s.clone())
	}
	return claim
}

func (c *conn) save() {
	w, update, covered := c.w, c.claim(c.Persistent()), c.deferred
	commitsOutput := c.BeginSave()
	if commitsOutput {
		c.withheld, c.pending = c.pending, nil
	}
	c.savedAt, c.savedNext = w.now, c.next
	w.ask(c, nil, func(bool) Decision { return w.registry.Save(c.id, update) }, func(s Status, _ Record) {
		if s == Full {
			c.end(packet.QuotaExceeded)
		} else if s != OK {
			c.end(packet.TakenOver)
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
	forget := func(Status, Record) {
		c.released, w.conns = true, slices.DeleteFunc(w.conns, func(other *conn) bool { return other == c })
		for _, done := range c.evictors {
			done()
		}
	}
	handback := c.Release()
	if !handback.Acquired {
		forget(OK, Record{})
		return
	}
	last := c.claim(handback.SaveState)
	w.ask(c, nil, func(repeated bool) Decision {
		return w.registry.Release(w.now, c.id, last, handback.DiscardWill, repeated)
	}, forget)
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
	for len(c.queue) > 0 && !c.Blocks(c.queue[0].flow.QoS) {
		d := c.queue[0]
		c.queue = c.queue[1:]
		c.send(d)
	}
	for ; c.filter != "" && c.next < len(c.w.log) && len(c.queue) < worldQueueMax; c.next++ {
		m := c.w.log[c.next]
		d := owed{c.next, Flow{Name: NameHash([]byte(m.name)), QoS: min(m.qos, c.qos)}}
		switch {
		case !filter.Match(c.filter, []byte(m.name)), d.flow.QoS == 0 && c.next < c.present:
		case c.GoesFirst(d.flow.QoS, []byte(m.name), c.queue):
			c.send(d)
		default:
			c.queue = append(c.queue, d)
		}
	}
}

func (c *conn) send(d owed) {
	m := c.w.log[d.offset]
	if d.flow.Released || d.flow.Expired(m.expiresAt, c.w.now) {
		pubrel := c.Skip(d)
		if pubrel {
			c.write(wire{kind: packet.TypePubrel, id: d.flow.ID})
		}
		return
	}
	p := wire{kind: packet.TypePublish, message: m, offset: d.offset, dup: d.flow.ID != 0}
	p.qos = d.flow.QoS
	if p.qos > 0 {
		p.id = c.Send(d)
	}
	c.write(p)
}
