package session

import (
	"hash/fnv"
	"slices"

	"millrace/internal/fifo"
	"millrace/mqtt/packet"
)

// answersMax is how many packets of a connection may be unanswered before the server stops reading from it.
const answersMax = 4096

// inbound answers a client's packets in order, and stores its QoS 2 messages exactly once, even across a crash. A message and
// its session are in different logs, so the session first stores a receipt, and the record then carries the receipt's serial
// number. If a client retransmits a message whose receipt was never confirmed, the log shows whether it was stored.
type inbound struct {
	answers  fifo.Queue[Answer]
	received map[uint16]Receipt
	serial   uint64
	first    Ticket // The ticket of the first element of answers.
	swept    Ticket // The ticket that was next at the last call of OverduePings.
}

// Ticket identifies a publish until its outcome is known.
type Ticket = uint32

// Answer is the response to a packet. It waits for the packet's append and for the answers before it.
type Answer struct {
	ID     uint16
	Kind   byte // The packet type, or 0 if nothing is sent.
	Reason packet.Reason
	ready  bool
}

// Append appends the encoded packet. ok is false if the protocol version cannot express the refusal, in which case the
// connection must be closed.
func (a Answer) Append(dst []byte, v packet.Version) (b []byte, ok bool) {
	switch {
	case a.Kind == packet.TypePingresp:
		return append(dst, packet.TypePingresp, 0), true
	case a.Reason >= packet.Unspecified && v < packet.V5:
		return dst, false
	}
	return packet.AppendAck(dst, v, a.Kind, a.ID, a.Reason), true
}

// Receipt tracks a QoS 2 message from its PUBLISH to its PUBREL. The exported fields are stored with the session.
type Receipt struct {
	Hash      uint64 // The hash of name and payload. It tells a retransmission from a new message of a client that lost its state.
	Serial    uint64
	Since     int64 // When the append began, in Unix milliseconds, or 0 once it is committed.
	Partition int64 // The caller's tag for the partition, or 0 if the append is committed or no tag was recorded.
	ticket    Ticket
}

func hashMessage(p *packet.Publish) uint64 {
	h := fnv.New64a()
	h.Write(p.Name)
	h.Write([]byte{0})
	h.Write(p.Payload)
	return h.Sum64()
}

func (c *Client[D]) expect(a Answer) Ticket {
	c.answers.Push(a)
	c.throttled = c.throttled || c.answers.Len() >= answersMax
	return c.first + Ticket(c.answers.Len()-1)
}

// Ping handles a PINGREQ.
func (c *Client[D]) Ping() { c.expect(Answer{Kind: packet.TypePingresp, ready: true}) }

// MayRepeat reports whether a PUBLISH has the packet identifier of a QoS 2 message that awaits PUBREL. If so, the caller waits
// until the client is Settled and then calls Recognize.
func (c *Client[D]) MayRepeat(p *packet.Publish) bool {
	if p.QoS < 2 {
		return false
	}
	_, known := c.received[p.ID]
	return known
}

// Exceeds reports whether a new PUBLISH exceeds the Receive Maximum that the server announced.
func (c *Client[D]) Exceeds(p *packet.Publish, receiveMax uint16) bool {
	return p.QoS == 2 && c.Version == packet.V5 && len(c.received) >= int(receiveMax)
}

// Recognition classifies a PUBLISH that may be a retransmission.
type Recognition uint8

// The results of Recognize, each with what the caller does next.
const (
	Fresh   Recognition = iota // The message is new: call Accept.
	Stored                     // The message is in the log: call Repeated.
	InDoubt                    // Treat it as Stored if the log has a record with the receipt's serial number, else as Fresh.
)

// Recognize compares a PUBLISH with the receipt for its identifier.
func (c *Client[D]) Recognize(p *packet.Publish) (Recognition, Receipt) {
	switch r, known := c.received[p.ID]; {
	case !known || p.QoS < 2 || r.Hash != hashMessage(p):
		return Fresh, Receipt{}
	case r.Since == 0:
		return Stored, r
	default:
		return InDoubt, r
	}
}

// Repeated answers the retransmission of a message that is already stored.
func (c *Client[D]) Repeated(id uint16) {
	c.confirm(id)
	c.expect(Answer{ID: id, Kind: packet.TypePubrec, ready: true})
}

func (c *Client[D]) confirm(id uint16) {
	r := c.received[id]
	r.Since, r.Partition = 0, 0
	c.received[id], c.changed = r, true
}

// Accept registers a new PUBLISH. Its answer carries the reason code success, unless Published reports a failure.
func (c *Client[D]) Accept(p *packet.Publish, success packet.Reason) Ticket {
	return c.expect(Answer{ID: p.ID, Kind: [...]byte{0, packet.TypePuback, packet.TypePubrec}[p.QoS], Reason: success})
}

// Receive creates the receipt of an accepted QoS 2 message, and returns the serial number for its record. If the session is
// Persistent, the append must wait for a save that begins after this call, and so must the client's later messages.
func (c *Client[D]) Receive(now int64, p *packet.Publish, ticket Ticket, partition int64) (serial uint64) {
	if c.received == nil {
		c.received = map[uint16]Receipt{}
	}
	c.serial++
	c.received[p.ID] = Receipt{hashMessage(p), c.serial, now, partition, ticket}
	return c.serial
}

// Published records the outcome of an accepted PUBLISH, and reports whether its answer is a PUBREC.
func (c *Client[D]) Published(ticket Ticket, reason packet.Reason) (pubrec bool) {
	a := &c.answers.All()[ticket-c.first]
	a.ready = true
	if reason != packet.Success {
		a.Reason = reason
	}
	if a.Kind != packet.TypePubrec {
		return false
	}
	switch r, known := c.received[a.ID]; {
	case !known || r.ticket != ticket:
	case reason == packet.Success:
		c.confirm(a.ID)
	case !c.fenced: // On a fenced node the message may be in the log despite the failure.
		delete(c.received, a.ID)
	}
	return true
}

// CanRefuse reports whether an accepted PUBLISH can fail without the connection having to be closed.
func (c *Client[D]) CanRefuse(ticket Ticket) bool {
	return c.Version == packet.V5 || !c.Acknowledges(ticket)
}

// Acknowledges reports whether an accepted PUBLISH gets a PUBACK or a PUBREC.
func (c *Client[D]) Acknowledges(ticket Ticket) bool {
	return c.answers.All()[ticket-c.first].Kind != 0
}

// Pubrel handles a PUBREL.
func (c *Client[D]) Pubrel(id uint16) {
	if _, known := c.received[id]; known {
		delete(c.received, id)
		//rule: PUBCOMP waits until the session is stored
		c.Gate() // Otherwise, after a crash, the next message with this identifier could be taken for a retransmission.
	}
	c.expect(Answer{ID: id, Kind: packet.TypePubcomp, ready: true})
}

// Answer passes the answers that are ready to send, in order. With onlyPubrec it stops at the first that is not a PUBREC.
func (c *Client[D]) Answer(onlyPubrec bool, send func(Answer)) {
	n := 0
	for _, a := range c.answers.All() {
		if !a.ready || onlyPubrec && a.Kind != packet.TypePubrec {
			break
		}
		n++
		if a.Kind != 0 {
			send(a)
		}
	}
	c.answers.Drop(n)
	c.first += Ticket(n)
	c.throttled = c.throttled && !c.Settled()
}

// OverduePings returns how many PINGRESP packets to send out of order, because a publish before them has been stuck since the
// last call. The client would otherwise time out.
func (c *Client[D]) OverduePings() (n int) {
	if int32(c.swept-c.first) > 0 {
		for i, a := range c.answers.All() {
			if a.Kind == packet.TypePingresp {
				c.answers.All()[i].Kind = 0
				n++
			}
		}
	}
	c.swept = c.first + Ticket(c.answers.Len())
	return n
}

// Settled reports whether all packets are answered.
func (c *Client[D]) Settled() bool { return c.answers.Len() == 0 }

// Throttle applies backpressure until the client is Settled.
func (c *Client[D]) Throttle() { c.throttled = true }

// Throttled reports whether the client's packets should not be read.
func (c *Client[D]) Throttled() bool { return c.throttled }

func (c *Client[D]) appendsExactlyOnce() bool {
	return c.Persistent() && slices.ContainsFunc(c.answers.All(), func(a Answer) bool { return a.Kind == packet.TypePubrec && !a.ready })
}
