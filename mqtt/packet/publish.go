package packet

import (
	"encoding/binary"
	"strings"
)

// Publish is a PUBLISH packet or a will.
type Publish struct {
	Name       []byte // It may be empty if the packet has a topic alias.
	Payload    []byte
	Properties Properties
	ID         uint16
	QoS        byte
	Retain     bool
	Duplicate  bool
}

// Parse reads a client's PUBLISH from its first byte and its body.
func (p *Publish) Parse(v Version, first byte, body []byte) Reason {
	r := reader{rest: body}
	p.QoS, p.Retain, p.Duplicate, p.ID = first>>1&3, first&1 != 0, first&8 != 0, 0
	r.require(p.QoS < 3 && (p.QoS > 0 || !p.Duplicate || v == V31), Malformed)
	p.Name = r.field()
	r.require(IsName(p.Name) || v == V5 && len(p.Name) == 0, Malformed)
	if p.QoS > 0 {
		p.ID = r.packetID()
	}
	p.Properties = r.properties(v, ofPublish)
	p.Payload = r.rest
	return r.fault
}

// BodySize returns the size of the packet without its fixed header.
func (p *Publish) BodySize(v Version) int {
	size := 2 + len(p.Name) + len(p.Payload)
	if p.QoS > 0 {
		size += 2
	}
	if v == V5 {
		size += p.Properties.size()
	}
	return size
}

// SentSize returns the bytes of name, properties and payload that the client had to send. A name that has an alias does
// not count, so the result is below the size of the packet even after the alias is resolved.
func (p *Publish) SentSize() int {
	if _, aliased := p.Properties.Number(TopicAlias); aliased {
		return len(p.Properties) + len(p.Payload)
	}
	return len(p.Name) + len(p.Properties) + len(p.Payload)
}

// Append appends the packet.
func (p *Publish) Append(dst []byte, v Version) []byte {
	first := TypePublish | p.QoS<<1
	if p.Retain {
		first |= 1
	}
	if p.Duplicate {
		first |= 8
	}
	dst = AppendField(AppendHead(dst, first, p.BodySize(v)), p.Name)
	if p.QoS > 0 {
		dst = binary.BigEndian.AppendUint16(dst, p.ID)
	}
	if v == V5 {
		dst = p.Properties.appendTo(dst)
	}
	return append(dst, p.Payload...)
}

// ParseAck reads a PUBACK, PUBREC, PUBREL or PUBCOMP.
func ParseAck(v Version, first byte, body []byte) (id uint16, reason, fault Reason) {
	r, legal := reader{rest: body}, "\x00\x10\x80\x83\x87\x90\x91\x97\x99"
	if first >= TypePubrel {
		legal = "\x00\x92"
	}
	id = r.packetID()
	reason, _ = r.outcome(v, 1<<ReasonString, legal)
	return id, reason, r.end()
}

// AppendAck appends a PUBACK, PUBREC, PUBREL or PUBCOMP. Before MQTT 5 these cannot report a failure.
func AppendAck(dst []byte, v Version, first byte, id uint16, reason Reason) []byte {
	if v < V5 || reason == Success {
		return append(dst, first, 2, byte(id>>8), byte(id))
	}
	return append(dst, first, 3, byte(id>>8), byte(id), byte(reason))
}

// outcome reads the optional reason code and properties at the end of a packet.
func (r *reader) outcome(v Version, allowed uint64, legalReasons string) (reason Reason, properties Properties) {
	if v == V5 && len(r.rest) > 0 {
		reason = Reason(r.number(1))
		r.require(strings.IndexByte(legalReasons, byte(reason)) >= 0, ProtocolError)
	}
	if len(r.rest) > 0 {
		properties = r.properties(v, allowed)
	}
	return reason, properties
}
