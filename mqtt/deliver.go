package mqtt

import (
	"math"
	"slices"

	"millrace/meta/cluster"
	"millrace/mqtt/filter"
	"millrace/mqtt/packet"
	"millrace/mqtt/session"
	"millrace/mqtt/sys"
)

func (c *conn) full() bool { return c.queue.Len() >= queueMax || c.closed }

// Flow implements session.Delivery.
func (d delivery) Flow() session.Flow {
	return session.Flow{Name: d.name, ID: d.id, QoS: d.qos, Released: d.flags&flagReleased != 0}
}

// WithFlow implements session.Delivery.
func (d delivery) WithFlow(f session.Flow) delivery {
	d.id = f.ID
	if f.Released {
		d.flags |= flagReleased
	}
	return d
}

// hasRoom reports whether a delivery of about n bytes may be written.
func (c *conn) hasRoom(n int) bool {
	return !c.meter.exceeds(cluster.ConsumerByteRate) && c.out.hasRoom(c.loop, c.net, n)
}

func (c *conn) accept(d delivery, m *message) {
	if c.loop.skipsStale(d, m) {
		return
	}
	if c.session.GoesFirst(d.qos, m.name, c.queue.All()) && c.hasRoom(recordSize(m.Record)) {
		c.send(d, m)
	} else if c.rights == nil || !c.withhold(d, m) {
		d.name = session.NameHash(m.name)
		c.queue.Push(d)
	}
}

// drain sends queued deliveries while there is room.
func (c *conn) drain() {
	m, record := &c.loop.message, &c.loop.matcher.record
	for c.queue.Len() > 0 && !c.loading && c.hasRoom(0) {
		d, found := c.queue.All()[0], false
		if c.session.Blocks(d.qos) {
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
				m.loadOwed(d, record)
				found = m.name != nil && (d.via == nil || filter.Match(unshared(d.via.filter), m.name))
			} else if d.offset < p.start {
				c.missed(d)
			}
		}
		switch {
		case !found:
			c.skip(c.queue.Take(0))
		case c.hasRoom(recordSize(record)):
			c.send(c.queue.Take(0), m)
		default:
			return
		}
	}
}

// skip disposes of a delivery without a PUBLISH.
func (c *conn) skip(d delivery) {
	pubrel := c.session.Skip(d)
	if !pubrel {
		d.settle()
		return
	}
	c.write(packet.AppendAck(nil, c.session.Version, packet.TypePubrel, d.id, packet.Success))
	c.wake()
}

// send writes a PUBLISH. Every message to a client passes here.
func (c *conn) send(d delivery, m *message) {
	l, s := c.loop, &c.session
	if c.rights != nil && c.withhold(d, m) {
		return
	}
	if m.expires != 0 && d.Flow().Expired(m.expires, l.millis()) {
		l.server.metrics.skippedExpired.Add(1)
		c.skip(d)
		return
	}
	var p packet.Publish // a literal would be built aside and copied
	p.Name, p.Payload, p.QoS, p.Retain, p.Duplicate = m.name, m.Value, d.qos, d.flags&flagRetain != 0, d.id != 0
	if s.Version == packet.V5 {
		p.Properties = l.propertiesOf(d, m, c)
	}
	const aliasBytes = 5 // the property, and a byte more for each of two lengths
	size := packet.Size(p.BodySize(s.Version))
	if size > int(s.PacketBytesMax) {
		l.server.metrics.skippedTooLarge.Add(1)
		c.skip(d)
		return
	}
	if s.AliasMax > 0 && size+aliasBytes <= int(s.PacketBytesMax) {
		s.Aliases.Apply(&p, s.AliasMax)
	}
	if d.qos == 0 {
		d.settle()
	} else {
		p.ID = s.Send(d)
	}
	if d.qos == 2 {
		c.wake() // for the save that the PUBLISH waits for
	}
	out := c.out.reserve(&c.reader, size+aliasBytes)
	out.B = p.Append(out.B, s.Version)
	l.delivered++
	l.statistics.counted[sys.PayloadSent] += int64(len(p.Payload))
	c.charge(cluster.ConsumerByteRate, size)
}

// propertiesOf returns the properties of a delivery to c, which are valid until the next call.
func (l *loop) propertiesOf(d delivery, m *message, c *conn) packet.Properties {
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
	list = append(list, m.properties...)
	if m.expires != 0 {
		list = list.WithNumber(packet.MessageExpiry, uint32(min(max(m.expires-l.millis()+999, 0)/1000, math.MaxUint32)))
	}
	l.properties = slices.Grow(list, 3) // for an alias
	return l.properties
}

func (c *conn) onAck(kind byte, body []byte) packet.Reason {
	id, reason, fault := packet.ParseAck(c.session.Version, kind, body)
	if fault != packet.Success {
		return fault
	}
	if kind == packet.TypePubrel {
		c.session.Pubrel(id)
		return packet.Success
	}
	d, ack := c.session.Acknowledge(kind, id, reason, c.queue.All())
	if ack.Unqueue >= 0 {
		c.queue.Take(ack.Unqueue)
	}
	if ack.Finished {
		d.settle()
	}
	if ack.Pubrel {
		c.write(packet.AppendAck(make([]byte, 0, 4), c.session.Version, packet.TypePubrel, id, packet.Success))
	}
	return ack.Fault
}
