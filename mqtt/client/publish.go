package client

import (
	"bytes"

	"millrace/engine/model"
	"millrace/mqtt/mapping"
	"millrace/mqtt/packet"
	"millrace/mqtt/session"
	"millrace/mqtt/stored"
	"millrace/mqtt/sys"
	"millrace/mqtt/topics"
)

func (c *Conn) onPublish(first byte, body []byte) packet.Reason {
	h := c.hub
	var p packet.Publish
	fault := p.Parse(c.session.Version, first, body)
	h.statistics.counted[sys.PayloadReceived] += int64(len(p.Payload))
	if fault == packet.Success {
		fault = c.session.Aliases.Resolve(&p, h.loop.Config.AliasMax)
	}
	switch {
	case fault != packet.Success:
		return fault
	case c.session.MayRepeat(&p) || !h.catalog.Ready():
		kept := p
		kept.Name, kept.Payload, kept.Properties = bytes.Clone(p.Name), bytes.Clone(p.Payload), bytes.Clone(p.Properties)
		c.whenSettled(func() { h.catalog.WhenReady(&c.closed, func() { c.publishUnlessStored(&kept) }) })
	case c.session.Exceeds(&p, h.loop.Config.ReceiveMax):
		return packet.ReceiveMaxExceeded
	default:
		c.publish(&p)
	}
	return packet.Success
}

// publish appends a new message to its partition, or refuses it.
func (c *Conn) publish(p *packet.Publish) {
	h, success := c.hub, packet.Success
	if p.QoS == 1 && c.session.Version == packet.V5 && c.rights == nil && h.router.Unheard(p.Name) {
		success = packet.NoSubscribers
	}
	ticket := c.session.Accept(p, success)
	var record model.Record
	f, reason := h.placer.Place(c.rights, p, c.reader.Number>>1, &record)
	if reason == packet.Success && h.catalog.StagedBytes > topics.StagedBytesMax {
		reason = packet.QuotaExceeded
	}
	switch {
	case reason == packet.Success:
	case isDiscarded(c.session.Version, reason, p.Name):
		c.warnOfDiscard(p.Name)
		h.loop.Metrics.Refused.Add(1)
		c.session.Published(ticket, packet.Success)
		return
	default:
		c.explain(reason, p.Name)
		c.Published(ticket, reason)
		return
	}
	o, durable := mapping.Origin{QoS: p.QoS}, p.QoS == 2 && c.session.Persistent()
	if p.QoS == 2 {
		o.Serial = c.session.Receive(h.loop.Millis(), p, ticket, stored.PartitionTag(f.ID))
	}
	if durable || c.noLocal || p.Retain { // A late will needs to know whether the retained message is its own session's.
		o.Publisher = c.reader.Number
	}
	h.origin = o.Append(h.origin[:0])
	record.ProtocolData = h.origin
	flow := c.flow(f)
	flow.Produced.Add(int64(len(p.Name) + len(p.Properties) + len(p.Payload)))
	flow.Stored.Add(int64(model.RecordOverhead + len(record.Key) + len(record.Headers) + len(record.ProtocolData) + len(record.Value)))
	// Without an acknowledgement, nobody is told that a message is retained.
	if asks := p.Retain && p.QoS > 0 && len(p.Payload) > 0 && f.IsOpen && !h.allows(record.Key); asks || c.deferred.admitting() {
		c.deferral().awaitAdmission(f, &record, ticket, durable, asks)
	} else {
		c.append(f, &record, ticket, durable)
	}
	if f.Appender.Overloaded() || h.catalog.StagedBytes > h.catalog.StagedBytesHigh {
		c.session.Throttle()
	}
}

// append passes a record to its partition. If it is durable, it first waits for the save of its receipt.
func (c *Conn) append(f *topics.Feed, r *model.Record, ticket session.Ticket, durable bool) {
	if durable || c.deferred.len() > 0 {
		c.deferral().add(f, r, ticket)
	} else {
		f.Appender.Append(r, topics.Waiter{Publisher: c, Ticket: ticket})
	}
}

// Fenced implements topics.Publisher.
func (c *Conn) Fenced() bool { return c.session.Fenced() }

// CanRefuse implements topics.Publisher.
func (c *Conn) CanRefuse(ticket session.Ticket) bool { return c.closed || c.session.CanRefuse(ticket) }

// Acknowledges implements topics.Publisher.
func (c *Conn) Acknowledges(ticket session.Ticket) bool { return c.session.Acknowledges(ticket) }

// Published implements topics.Publisher. As with mosquitto, a client that subscribes to its own message gets it after
// PUBREC, which is written at once, but before PUBACK and PINGRESP, which wait for the end of the turn.
func (c *Conn) Published(ticket session.Ticket, reason packet.Reason) {
	if reason == packet.Success {
		c.hub.loop.Metrics.Published.Add(1)
	} else {
		c.hub.loop.Metrics.Refused.Add(1)
	}
	pubrec := c.session.Published(ticket, reason)
	if pubrec {
		c.answer(true)
	}
	c.Wake()
}

// answer writes the responses that are ready, in the order of the client's packets.
func (c *Conn) answer(onlyPubrec bool) {
	if c.session.Settled() {
		return
	}
	c.session.Answer(onlyPubrec, func(a session.Answer) {
		if b, ok := a.Append(make([]byte, 0, 5), c.session.Version); ok {
			c.write(b)
		} else {
			c.End(a.Reason)
		}
	})
}
