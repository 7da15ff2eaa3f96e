package mqtt

import (
	"bytes"

	"millrace/engine/model"
	"millrace/mqtt/packet"
)

// answersMax is how many packets of a connection may be unanswered before it is no longer read.
const answersMax = 4096

// answer is the response to a packet, which waits for the packet's append and for the answers before it.
type answer struct {
	id     uint16
	kind   byte // the packet type; 0: nothing is sent
	reason packet.Reason
	ready  bool
}

func (c *conn) onPublish(first byte, body []byte) packet.Reason {
	var p packet.Publish
	if fault := p.Parse(c.version, first, body); fault != packet.Success {
		return fault
	}
	if fault := c.resolveAlias(&p); fault != packet.Success {
		return fault
	}
	if _, repeated := c.received[p.ID]; p.QoS == 2 && repeated || !c.loop.ready() {
		kept := p
		kept.Name, kept.Payload, kept.Properties = bytes.Clone(p.Name), bytes.Clone(p.Payload), bytes.Clone(p.Properties)
		c.whenSettled(func() { c.whenReady(func() { c.publishUnlessStored(&kept) }) })
	} else if p.QoS == 2 && c.version == packet.V5 && len(c.received) >= int(c.loop.server.config.ReceiveMax) {
		return packet.ReceiveMaxExceeded
	} else {
		c.publish(&p)
	}
	return packet.Success
}

func (c *conn) resolveAlias(p *packet.Publish) packet.Reason {
	n, ok := p.Properties.Number(packet.TopicAlias)
	switch alias := uint16(n); {
	case !ok:
	case alias == 0 || alias > c.loop.server.config.AliasMax:
		return packet.InvalidAlias
	case len(p.Name) == 0:
		p.Name = c.aliasesIn[alias]
	case c.aliasesIn == nil:
		c.aliasesIn = map[uint16][]byte{alias: bytes.Clone(p.Name)}
	default:
		c.aliasesIn[alias] = append(c.aliasesIn[alias][:0], p.Name...)
	}
	if len(p.Name) == 0 {
		return packet.ProtocolError
	}
	return packet.Success
}

func (c *conn) publish(p *packet.Publish) {
	l := c.loop
	a := answer{id: p.ID, kind: [...]byte{0, packet.TypePuback, packet.TypePubrec}[p.QoS]}
	if p.QoS == 1 && c.version == packet.V5 && c.rights == nil && l.unheard(p.Name) {
		a.reason = packet.NoSubscribers
	}
	ticket := c.expect(a)
	var record model.Record
	f, reason := l.placeAs(c.rights, p, c.number>>1, &record)
	if reason == packet.Success && l.stagedBytes > stagedBytesMax {
		reason = packet.QuotaExceeded
	}
	if reason != packet.Success {
		if c.discards(reason, p.Name) {
			c.answers.all()[ticket-c.ticket].ready = true
			l.server.metrics.refused.Add(1)
			return
		}
		c.explain(reason, p.Name)
		c.published(ticket, reason)
		return
	}
	o, durable := origin{qos: p.QoS}, p.QoS == 2 && c.expiry > 0
	if p.QoS == 2 {
		o.serial = c.receive(p, f, ticket)
	}
	if durable || c.noLocal {
		o.publisher = c.number
	}
	l.origin = o.append(l.origin[:0])
	if record.ProtocolData = l.origin; durable || len(c.deferred) > 0 {
		c.deferAppend(f, &record, ticket)
	} else {
		f.appender.add(&record, waiter{conn: c, ticket: ticket})
	}
	c.throttled = c.throttled || f.appender.backlogged()
}

// unheard reports whether it is certain, from this loop alone, that no session subscribes to a name.
func (l *loop) unheard(name []byte) bool {
	m := &l.server.metrics
	return !l.node.Clustered() && m.offline.Load() == 0 && m.subscriptions.Load() == l.subscribed && l.kafkaFilters == 0 &&
		name[0] != '$' && len(l.matching(name, nil)) == 0
}

func (c *conn) expect(a answer) (ticket uint32) {
	c.answers.push(a)
	c.throttled = c.throttled || c.answers.len() >= answersMax
	return c.ticket + uint32(c.answers.len()-1)
}

// canRefuse reports whether a publish can fail without costing the connection.
func (c *conn) canRefuse(ticket uint32) bool {
	return c.closed || c.version == packet.V5 || c.answers.all()[ticket-c.ticket].kind == 0
}

// published takes the outcome of a publish.
func (c *conn) published(ticket uint32, reason packet.Reason) {
	a := &c.answers.all()[ticket-c.ticket]
	if a.ready = true; reason != packet.Success {
		a.reason = reason
		c.loop.server.metrics.refused.Add(1)
	} else {
		c.loop.server.metrics.published.Add(1)
	}
	if a.kind == packet.TypePubrec {
		c.confirm(a.id, ticket, reason == packet.Success)
		c.answer(true)
	}
	c.wake()
}

// answer sends the answers whose turn has come. As with mosquitto, a client that subscribes to its own message gets it
// after PUBREC but before PUBACK and PINGRESP, which therefore wait for the end of the turn.
func (c *conn) answer(onlyPubrec bool) {
	n := 0
	for _, a := range c.answers.all() {
		if !a.ready || onlyPubrec && a.kind != packet.TypePubrec {
			break
		}
		switch n++; {
		case a.kind == 0:
		case a.kind == packet.TypePingresp:
			c.write([]byte{packet.TypePingresp, 0})
		case a.reason >= packet.Unspecified && c.version < packet.V5:
			c.end(a.reason)
		default:
			c.writeAck(a.kind, a.id, a.reason)
		}
	}
	c.answers.drop(n)
	c.ticket += uint32(n)
	c.throttled = c.throttled && c.answers.len() > 0
}

// answerPings lets PINGRESP overtake a publish that has been stuck for a whole sweep, so that the client stays.
func (c *conn) answerPings() {
	if int32(c.swept-c.ticket) > 0 {
		for i, a := range c.answers.all() {
			if a.kind == packet.TypePingresp {
				c.answers.all()[i].kind = 0
				c.write([]byte{packet.TypePingresp, 0})
			}
		}
	}
	c.swept = c.ticket + uint32(c.answers.len())
}
