package session

import (
	"hash/crc32"
	"slices"

	"millrace/internal/fifo"
	"millrace/mqtt/packet"
)

// Flow is the protocol state of one delivery.
type Flow struct {
	Name     uint32 // The NameHash of a queued message, or 0 if it is unknown.
	ID       uint16 // The packet identifier, or 0 if the message was never sent.
	QoS      byte
	Released bool // PUBREC has arrived
}

// Delivery is the caller's reference to a message that a client is owed. The caller keeps the queue of unsent deliveries.
type Delivery[D any] interface {
	Flow() Flow
	// WithFlow returns a copy with the ID and Released of f.
	WithFlow(f Flow) D
}

// NameHash returns a hash of a topic name. It is never 0.
func NameHash(name []byte) uint32 { return crc32.ChecksumIEEE(name) | 1 }

// Expired reports whether a message is skipped because it has expired. expiresAt is in Unix milliseconds, or 0 for never. A
// message that was sent before is sent again regardless.
func (f Flow) Expired(expiresAt, now int64) bool {
	return expiresAt != 0 && f.ID == 0 && expiresAt < now
}

// outbound is the window of deliveries that wait for their acknowledgement.
type outbound[D Delivery[D]] struct {
	inflight   fifo.Queue[D]
	lastID     uint16
	idsWrapped bool // The next packet identifier may still be in use.
}

// Inflight returns the unacknowledged deliveries in the order in which they were sent. They are stored ahead of the queued
// ones.
func (c *Client[D]) Inflight() []D { return c.inflight.All() }

// Blocks reports whether a delivery must wait for room in the window. QoS 0 never does.
func (c *Client[D]) Blocks(qos byte) bool { return qos > 0 && c.windowFull() }

func (c *Client[D]) windowFull() bool { return c.inflight.Len() >= int(c.Window) }

// GoesFirst reports whether a new message can be sent now, ahead of the waiting ones. A QoS 0 message overtakes messages that
// only wait for the window, but none with its own name, because the client would end up with the older value.
func (c *Client[D]) GoesFirst(qos byte, name []byte, waiting []D) bool {
	if len(waiting) == 0 {
		return !c.Blocks(qos)
	}
	if qos > 0 || !c.windowFull() {
		return false
	}
	hash := NameHash(name)
	for _, d := range slices.Backward(waiting) {
		if f := d.Flow(); f.QoS == 0 || f.Name == 0 || f.Name == hash {
			return false
		}
	}
	return true
}

// Send puts a delivery with QoS 1 or 2 into the window, and returns the identifier for its PUBLISH.
func (c *Client[D]) Send(d D) uint16 {
	f := d.Flow()
	if f.ID == 0 {
		f.ID, c.changed = c.nextID(), true
		d = d.WithFlow(f)
		if f.QoS == 2 {
			c.Gate() // Otherwise, after a crash, the message would be sent again under another identifier.
		}
	}
	c.inflight.Push(d)
	return f.ID
}

// Skip handles a delivery for which no PUBLISH is sent. It reports whether a PUBREL has to be sent instead, because the client
// may still hold the identifier of a QoS 2 message. Otherwise the delivery is finished.
func (c *Client[D]) Skip(d D) (pubrel bool) {
	f := d.Flow()
	if f.QoS < 2 || f.ID == 0 {
		c.changed = c.changed || f.QoS > 0
		return false
	}
	if !f.Released {
		f.Released = true
		c.Gate()
	}
	c.inflight.Push(d.WithFlow(f))
	return true
}

// nextID returns the next packet identifier. It only has to search for a free one after the counter has wrapped around to the
// oldest identifier in flight.
func (c *Client[D]) nextID() uint16 {
	for inflight := c.inflight.All(); ; {
		c.lastID = max(c.lastID+1, 1)
		c.idsWrapped = len(inflight) > 0 && (c.idsWrapped || inflight[0].Flow().ID == c.lastID)
		if !c.idsWrapped || indexOfID(inflight, c.lastID) < 0 {
			return c.lastID
		}
	}
}

func indexOfID[D Delivery[D]](list []D, id uint16) int {
	for i, d := range list {
		if d.Flow().ID == id {
			return i
		}
	}
	return -1
}

// Ack tells the caller what to do after an acknowledgement.
type Ack struct {
	Unqueue  int  // The index of the waiting delivery that the caller removes from its queue, or -1.
	Finished bool // The delivery that Acknowledge returned is complete.
	Pubrel   bool // A PUBREL has to be sent.
	Fault    packet.Reason
}

// Acknowledge handles a PUBACK, PUBREC or PUBCOMP. waiting is the caller's queue.
func (c *Client[D]) Acknowledge(kind byte, id uint16, reason packet.Reason, waiting []D) (d D, a Ack) {
	a = Ack{Unqueue: -1, Pubrel: kind == packet.TypePubrec && reason < packet.Unspecified}
	i := indexOfID(c.inflight.All(), id)
	if i < 0 { // A resumed client may acknowledge a message that has not been resent yet.
		a.Unqueue = indexOfID(waiting, id)
		if a.Unqueue < 0 {
			return d, a
		}
		i, c.idsWrapped = c.inflight.Len(), true
		c.inflight.Push(waiting[a.Unqueue])
	}
	d = c.inflight.All()[i]
	switch f := d.Flow(); {
	case (f.QoS == 1) != (kind == packet.TypePuback), kind == packet.TypePubcomp && !f.Released:
		a.Pubrel, a.Fault = false, packet.ProtocolError
	case a.Pubrel:
		f.Released = true
		c.inflight.All()[i] = d.WithFlow(f)
		c.Gate() // Otherwise, after a crash, a client that has forgotten the identifier would get the message again.
	default:
		c.inflight.Take(i)
		a.Finished, c.changed = true, true
	}
	return d, a
}
