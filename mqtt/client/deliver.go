package client

import (
	"math"
	"slices"

	"millrace/access/acl"
	"millrace/meta/cluster"
	"millrace/mqtt/call"
	"millrace/mqtt/fanout"
	"millrace/mqtt/filter"
	"millrace/mqtt/packet"
	"millrace/mqtt/session"
	"millrace/mqtt/stored"
	"millrace/mqtt/sys"
	"millrace/mqtt/topics"
	"millrace/node/partition"
)

// delivery refers to a message that a client is owed.
type delivery struct {
	feed   *topics.Feed
	via    *fanout.Subscription // The subscription of a retained or shared message, and otherwise nil.
	offset int64                // -1 if the record was lost to a truncation
	name   uint32               // The value for session.Flow.Name.
	id     uint16               // The packet identifier, or 0 until the message is sent.
	qos    byte
	flags  byte // The flags of stored.Delivery.
}

// Flow implements session.Delivery.
func (d delivery) Flow() session.Flow {
	return session.Flow{Name: d.name, ID: d.id, QoS: d.qos, Released: d.flags&stored.FlagReleased != 0}
}

// WithFlow implements session.Delivery.
func (d delivery) WithFlow(f session.Flow) delivery {
	d.id = f.ID
	if f.Released {
		d.flags |= stored.FlagReleased
	}
	return d
}

func (d delivery) position() stored.Position { return d.feed.At(d.offset) }

// needsRecord is the counterpart of stored.Delivery.NeedsRecord.
func (d delivery) needsRecord() bool { return d.offset >= 0 && d.flags&stored.FlagReleased == 0 }

// perishable reports whether the delivery still needs a record that retention may delete.
func (d delivery) perishable() bool { return d.needsRecord() && d.feed.Expires() }

// deliveries yields the unacknowledged deliveries, and then the queued ones.
func (c *Conn) deliveries(yield func(delivery) bool) {
	for _, list := range [...][]delivery{c.session.Inflight(), c.queue.All()} {
		for _, d := range list {
			if !yield(d) {
				return
			}
		}
	}
}

// enqueue queues a message that the coordinator has assigned to a subscription.
func (c *Conn) enqueue(m call.Reference, via *fanout.Subscription, flags byte) {
	f, qos := c.hub.catalog.Feed(m.Position.Shard), min(m.QoS, via.Options.QoS())
	c.queue.Push(delivery{feed: f, offset: m.Position.Offset, via: via, qos: qos, flags: flags})
}

// Full implements fanout.Sink.
func (c *Conn) Full() bool { return c.queue.Len() >= fanout.QueueMax || c.closed }

// Backlog implements fanout.Sink.
func (c *Conn) Backlog() (queued, inflight int) { return c.queue.Len(), len(c.session.Inflight()) }

// Accept implements fanout.Sink. It sends the message at once if it can, and otherwise queues its offset.
func (c *Conn) Accept(m *topics.Message, qos, flags byte) {
	if c.hub.router.SkipsStale(m, qos) {
		return
	}
	d := delivery{feed: m.Feed, offset: m.Offset, qos: qos, flags: flags}
	if c.session.GoesFirst(qos, m.Name, c.queue.All()) && c.hasRoom(partition.RecordSize(m.Record)) {
		c.send(d, m)
	} else if c.rights == nil || !c.withhold(d, m) {
		d.name = session.NameHash(m.Name)
		c.queue.Push(d)
	}
}

// Overtaken implements fanout.Sink.
func (c *Conn) Overtaken(f *topics.Feed, records int64) {
	f.ReportOvertaken(records)
	if c.reader.Owes(f) {
		c.abandon()
	}
}

// Truncated implements fanout.Sink.
func (c *Conn) Truncated(f *topics.Feed, end int64) {
	for i, d := range c.queue.All() {
		if d.feed == f && d.offset >= end {
			c.queue.All()[i].offset = -1
		}
	}
	c.index.track(false) // The truncation may change any subscription, so the next save cannot be an amendment.
}

// drain sends queued deliveries while there is room.
func (c *Conn) drain() {
	m := &c.hub.message
	for c.queue.Len() > 0 && !c.loading && c.hasRoom(int(c.awaitedBytes)) {
		c.awaitedBytes = 0
		d, found := c.queue.All()[0], false
		if c.session.Blocks(d.qos) || !c.reader.Locate(d.feed) {
			return
		}
		if d.needsRecord() && d.feed.Topic != nil && !(d.shared() && d.via.Share.Left) {
			switch record, presence := c.reader.Read(d.feed, d.offset, &c.loading); presence {
			case stored.Pending:
				return
			case stored.Found:
				m.LoadDelivery(d.feed, record, d.flags)
				found = m.Name != nil && (d.via == nil || filter.Match(packet.Unshared(d.via.Filter), m.Name))
			case stored.Deleted:
				c.missed(d)
			}
		}
		switch {
		case !found:
			c.skip(c.queue.Take(0))
		case c.hasRoom(partition.RecordSize(m.Record)):
			c.send(c.queue.Take(0), m)
		default:
			c.awaitedBytes = uint16(min(partition.RecordSize(m.Record), smallBytes+1))
			return
		}
	}
}

// missed handles a delivery whose record retention has deleted.
func (c *Conn) missed(d delivery) {
	if d.shared() { // The group may have a copy.
		d.via.Share.Missed = append(d.via.Share.Missed, d.position())
		return
	}
	d.feed.ReportOvertaken(1)
	if d.qos > 0 && !d.shared() && d.perishable() {
		c.abandon()
	}
}

// skip finishes a delivery without sending a PUBLISH.
func (c *Conn) skip(d delivery) {
	pubrel := c.session.Skip(d)
	if !pubrel {
		d.settle()
		return
	}
	c.write(packet.AppendAck(nil, c.session.Version, packet.TypePubrel, d.id, packet.Success))
	c.Wake()
}

// withhold reports whether the ACLs forbid a delivery, and disposes of it if so. c.rights must not be nil.
func (c *Conn) withhold(d delivery, m *topics.Message) bool {
	switch {
	case d.shared() && !c.mayShare(d.via):
		c.hub.loop.Later(func() { c.End(packet.NotAuthorized) }) // Closing returns the message to the group.
	case !c.rights.Allows(acl.Read, m):
		c.skip(d)
	default:
		return false
	}
	return true
}

// send writes a PUBLISH. Every stored message that goes to a client passes through here.
func (c *Conn) send(d delivery, m *topics.Message) {
	l, s := c.hub.loop, &c.session
	if c.rights != nil && c.withhold(d, m) {
		return
	}
	if m.Expires != 0 && d.Flow().Expired(m.Expires, l.Millis()) {
		l.Metrics.SkippedExpired.Add(1)
		c.skip(d)
		return
	}
	var p packet.Publish // A composite literal would be built in a temporary and then copied.
	p.Name, p.Payload, p.QoS = m.Name, m.Value, d.qos
	p.Retain, p.Duplicate = d.flags&stored.FlagRetain != 0, d.id != 0
	if s.Version == packet.V5 {
		p.Properties = c.propertiesOf(d, m)
	}
	const aliasBytes = 5 // The property itself, and one more byte for each of two length fields.
	size := packet.Size(p.BodySize(s.Version))
	if size > int(s.PacketBytesMax) {
		l.Metrics.SkippedTooLarge.Add(1)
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
		c.Wake() // The PUBLISH waits for a save, which Run starts.
	}
	out := c.reserve(size + aliasBytes)
	out.B = p.Append(out.B, s.Version)
	l.Delivered++
	c.hub.statistics.counted[sys.PayloadSent] += int64(len(p.Payload))
	c.flow(m.Feed).Fetched.Add(int64(size))
	c.charge(cluster.ConsumerByteRate, size)
}

// propertiesOf returns the properties of a delivery. They are valid until the next call on this loop.
func (c *Conn) propertiesOf(d delivery, m *topics.Message) packet.Properties {
	h := c.hub
	list := h.properties[:0]
	if d.via != nil && d.via.ID != 0 {
		list = list.WithNumber(packet.SubscriptionID, d.via.ID)
	} else if d.via == nil && c.hasIDs {
		for _, s := range h.router.Matching(m.Name, &c.reader) {
			if s.ID != 0 && s.Wants(m) {
				list = list.WithNumber(packet.SubscriptionID, s.ID)
			}
		}
	}
	list = append(list, m.Properties(&h.mapper, m.Feed.ID.Partition)...)
	if m.Expires != 0 {
		seconds := max(m.Expires-h.loop.Millis()+999, 0) / 1000
		list = list.WithNumber(packet.MessageExpiry, uint32(min(seconds, math.MaxUint32)))
	}
	h.properties = slices.Grow(list, 3) // Leave room for a topic alias.
	return h.properties
}

func (c *Conn) onAck(kind byte, body []byte) packet.Reason {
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
