package mqtt

import (
	"math"
	"slices"

	"millrace/meta/cluster"
	"millrace/mqtt/filter"
	"millrace/mqtt/packet"
)

func (c *conn) full() bool { return c.queue.len() >= queueMax || c.closed }

func (c *conn) windowFull() bool { return c.inflight.len() >= int(c.window) }

func (c *conn) accept(d delivery, m *message) {
	if c.loop.skipsStale(d, m) {
		return
	}
	// QoS 0 is not subject to flow control, so it passes messages that only wait for the window.
	next := c.queue.len() == 0
	if c.windowFull() {
		next = d.qos == 0 && c.strict == 0
	}
	if next && c.hasRoom(recordSize(m.Record)) {
		c.send(d, m)
	} else if c.rights == nil || !c.withhold(d, m) {
		c.enqueue(d)
	}
}

func (d delivery) strictness() int {
	if d.qos == 0 || d.flags&flagRetain != 0 {
		return 1
	}
	return 0
}

func (c *conn) enqueue(d delivery) {
	c.queue.push(d)
	c.strict += d.strictness()
}

func (c *conn) dequeue(i int) delivery {
	d := c.queue.take(i)
	c.strict -= d.strictness()
	return d
}

// drain sends queued deliveries while there is room.
func (c *conn) drain() {
	m, record := &c.loop.message, &c.loop.matcher.record
	for c.queue.len() > 0 && !c.loading && c.hasRoom(0) {
		d, found := c.queue.all()[0], false
		if d.qos > 0 && c.windowFull() {
			return
		}
		if cursor := c.cursor(d.feed); cursor != nil && !c.locate(cursor) {
			return // after a truncation, the offset may be another record's
		}
		if d.flags&flagReleased == 0 && d.offset >= 0 && d.feed.topic != nil && !(d.shared() && d.via.share.left) {
			p := c.page(d.feed, d.offset, &c.loading)
			if p == nil {
				return
			}
			if rest := p.seek(d.offset); nextRecord(&rest, record) && record.Offset == d.offset {
				if m.load(d.feed, record); d.flags&flagViaKafka != 0 {
					m.nameViaKafka()
				}
				found = m.name != nil && (d.via == nil || filter.Match(unshared(d.via.filter), m.name))
			} else if d.offset < p.start {
				d.feed.reportOvertaken(1)
			}
		}
		switch {
		case !found:
			c.skip(c.dequeue(0))
		case c.hasRoom(recordSize(record)):
			c.send(c.dequeue(0), m)
		default:
			return
		}
	}
}

// skip finishes a delivery without a PUBLISH. The client may still hold the identifier of a QoS 2 message.
func (c *conn) skip(d delivery) {
	if d.qos < 2 || d.id == 0 {
		c.delivered(d)
		return
	}
	if d.flags&flagReleased == 0 {
		d.flags |= flagReleased
		c.gate()
	}
	c.inflight.push(d)
	c.writeAck(packet.TypePubrel, d.id, packet.Success)
}

// send writes a PUBLISH. Every message to a client passes here.
func (c *conn) send(d delivery, m *message) {
	l := c.loop
	if c.rights != nil && c.withhold(d, m) {
		return
	}
	if d.id == 0 && m.expires != 0 && m.expires < l.now.UnixMilli() {
		l.server.metrics.skippedExpired.Add(1)
		c.skip(d)
		return
	}
	p := packet.Publish{Name: m.name, Payload: m.Value, QoS: d.qos, Retain: d.flags&flagRetain != 0, Duplicate: d.id != 0}
	if c.version == packet.V5 {
		p.Properties = c.propertiesOf(d, m)
	}
	const aliasBytes = 5 // the property, and a byte more for each of two lengths
	size := packet.Size(p.BodySize(c.version))
	if size > int(c.packetBytesMax) {
		l.server.metrics.skippedTooLarge.Add(1)
		c.skip(d)
		return
	}
	if c.aliasesOutMax > 0 && size+aliasBytes <= int(c.packetBytesMax) {
		c.useAlias(&p)
	}
	if d.qos == 0 {
		c.delivered(d)
	} else {
		if d.id == 0 {
			if d.id, c.changed = c.nextID(), true; d.qos == 2 {
				c.gate()
			}
		}
		p.ID = d.id
		c.inflight.push(d)
	}
	out := c.reserve(size + aliasBytes)
	c.out.B = p.Append(out, c.version)
	l.delivered++
	c.charge(cluster.ConsumerByteRate, size, &c.overReading)
}

func (c *conn) propertiesOf(d delivery, m *message) packet.Properties {
	l := c.loop
	if !m.mapped {
		m.properties, m.mapped = l.mapper.appendProperties(m.properties[:0], m), true
	}
	list := l.properties[:0]
	if d.via != nil && d.via.id != 0 {
		list = list.WithNumber(packet.SubscriptionID, d.via.id)
	} else if d.via == nil && c.hasIDs {
		for _, s := range l.matching(m.name, &c.reader) {
			if s.id != 0 && s.wants(m) {
				list = list.WithNumber(packet.SubscriptionID, s.id)
			}
		}
	}
	if list = append(list, m.properties...); m.expires != 0 {
		list = list.WithNumber(packet.MessageExpiry, uint32(min(max(m.expires-l.now.UnixMilli()+999, 0)/1000, math.MaxUint32)))
	}
	l.properties = slices.Grow(list, 3) // for an alias
	return l.properties
}

// useAlias gives aliases to the first names that the client receives.
func (c *conn) useAlias(p *packet.Publish) {
	alias, known := c.aliasesOut[string(p.Name)]
	if known {
		p.Name = nil
	} else if len(c.aliasesOut) < int(c.aliasesOutMax) && len(p.Name) <= smallBytes {
		if c.aliasesOut == nil {
			c.aliasesOut = map[string]uint16{}
		}
		alias = uint16(len(c.aliasesOut) + 1)
		c.aliasesOut[string(p.Name)] = alias
	} else {
		return
	}
	p.Properties = p.Properties.WithNumber(packet.TopicAlias, uint32(alias))
}

// nextID counts up. Only after meeting the oldest identifier in flight does it have to look for a free one.
func (c *conn) nextID() uint16 {
	for inflight := c.inflight.all(); ; {
		c.lastID = max(c.lastID+1, 1)
		c.idsWrapped = len(inflight) > 0 && (c.idsWrapped || inflight[0].id == c.lastID)
		if !c.idsWrapped || indexOfID(inflight, c.lastID) < 0 {
			return c.lastID
		}
	}
}

func indexOfID(list []delivery, id uint16) int {
	return slices.IndexFunc(list, func(d delivery) bool { return d.id == id })
}

func (c *conn) onAck(kind byte, body []byte) packet.Reason {
	id, reason, fault := packet.ParseAck(c.version, kind, body)
	if fault != packet.Success {
		return fault
	}
	if kind == packet.TypePubrel {
		c.onPubrel(id)
		return packet.Success
	}
	i := indexOfID(c.inflight.all(), id)
	if i < 0 { // a resumed client may acknowledge what has not been resent yet
		if queued := indexOfID(c.queue.all(), id); queued >= 0 {
			i, c.idsWrapped = c.inflight.len(), true
			c.inflight.push(c.dequeue(queued))
		}
	}
	accepted := kind == packet.TypePubrec && reason < packet.Unspecified
	if i >= 0 {
		switch d := &c.inflight.all()[i]; {
		case (d.qos == 1) != (kind == packet.TypePuback), kind == packet.TypePubcomp && d.flags&flagReleased == 0:
			return packet.ProtocolError
		case accepted:
			d.flags |= flagReleased
			c.gate()
		default:
			c.delivered(c.inflight.take(i))
		}
	}
	if accepted {
		c.writeAck(packet.TypePubrel, id, packet.Success)
	}
	return packet.Success
}

func (c *conn) delivered(d delivery) {
	if d.shared() {
		d.via.share.settled = append(d.via.share.settled, d.feed.at(d.offset))
	} else if d.qos > 0 {
		c.changed = true
	}
}
