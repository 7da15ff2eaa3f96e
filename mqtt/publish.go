package mqtt

import (
	"bytes"

	"millrace/engine/model"
	"millrace/mqtt/packet"
	"millrace/mqtt/session"
	"millrace/mqtt/sys"
)

func (c *conn) onPublish(first byte, body []byte) packet.Reason {
	l := c.loop
	var p packet.Publish
	fault := p.Parse(c.session.Version, first, body)
	l.statistics.counted[sys.PayloadReceived] += int64(len(p.Payload))
	if fault == packet.Success {
		fault = c.session.Aliases.Resolve(&p, l.server.config.AliasMax)
	}
	switch {
	case fault != packet.Success:
		return fault
	case c.session.MayRepeat(&p) || !l.ready():
		kept := p
		kept.Name, kept.Payload, kept.Properties = bytes.Clone(p.Name), bytes.Clone(p.Payload), bytes.Clone(p.Properties)
		c.whenSettled(func() { l.whenReady(&c.closed, func() { c.publishUnlessStored(&kept) }) })
	case c.session.Exceeds(&p, l.server.config.ReceiveMax):
		return packet.ReceiveMaxExceeded
	default:
		c.publish(&p)
	}
	return packet.Success
}

func (c *conn) publish(p *packet.Publish) {
	l, success := c.loop, packet.Success
	if p.QoS == 1 && c.session.Version == packet.V5 && c.rights == nil && l.unheard(p.Name) {
		success = packet.NoSubscribers
	}
	ticket := c.session.Accept(p, success)
	var record model.Record
	f, reason := l.placeAs(c.rights, p, c.number>>1, &record)
	if reason == packet.Success && l.stagedBytes > stagedBytesMax {
		reason = packet.QuotaExceeded
	}
	switch {
	case reason == packet.Success:
	case isDiscarded(c.session.Version, reason, p.Name):
		l.server.warnOfDiscard(c, p.Name)
		l.server.metrics.refused.Add(1)
		c.session.Published(ticket, packet.Success)
		return
	default:
		l.server.explain(c, reason, p.Name)
		c.published(ticket, reason)
		return
	}
	o, durable := origin{qos: p.QoS}, p.QoS == 2 && c.session.Persistent()
	if p.QoS == 2 {
		o.serial = c.session.Receive(l.millis(), p, ticket, partitionTag(f.id))
	}
	if durable || c.noLocal {
		o.publisher = c.number
	}
	l.origin = o.append(l.origin[:0])
	record.ProtocolData = l.origin
	if durable && c.deferred == nil {
		c.deferred = &deferral{conn: c}
	}
	if durable || c.deferred.len() > 0 {
		c.deferred.add(f, &record, ticket)
	} else {
		f.appender.add(&record, waiter{conn: c, ticket: ticket})
	}
	if f.appender.backlogged() {
		c.session.Throttle()
	}
}

// unheard reports whether it is certain, from this loop alone, that no session subscribes to a name.
func (l *loop) unheard(name []byte) bool {
	m := &l.server.metrics
	return !l.node.Clustered() && m.offline.Load() == 0 && m.subscriptions.Load() == l.subscribed && l.kafkaFilters == 0 &&
		name[0] != '$' && len(l.matching(name, nil)) == 0
}

// canRefuse reports whether a publish can fail without costing the connection.
func (c *conn) canRefuse(ticket session.Ticket) bool { return c.closed || c.session.CanRefuse(ticket) }

// published takes the outcome of a publish. As with mosquitto, a client that subscribes to its own message gets it after
// PUBREC, which is written at once, but before PUBACK and PINGRESP, which wait for the end of the turn.
func (c *conn) published(ticket session.Ticket, reason packet.Reason) {
	if reason == packet.Success {
		c.loop.server.metrics.published.Add(1)
	} else {
		c.loop.server.metrics.refused.Add(1)
	}
	pubrec := c.session.Published(ticket, reason)
	if pubrec {
		c.answer(true)
	}
	c.wake()
}

// answer writes the answers whose turn has come.
func (c *conn) answer(onlyPubrec bool) {
	if c.session.Settled() {
		return
	}
	c.session.Answer(onlyPubrec, func(a session.Answer) {
		if b, ok := a.Append(make([]byte, 0, 5), c.session.Version); ok {
			c.write(b)
		} else {
			c.end(a.Reason)
		}
	})
}
