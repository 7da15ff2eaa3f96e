package mapping

import (
	"millrace/engine/model"
	"millrace/mqtt/packet"
)

// Message is a record interpreted as an MQTT message. It shares the record's bytes and is meant to be reused.
type Message struct {
	*model.Record
	Origin
	Name     []byte // The topic name, or nil if the record has no legal one.
	Retain   bool
	Expires  int64 // The expiry time in Unix milliseconds, or 0 for never.
	ViaKafka bool  // Name begins with $kafka/.

	keyApart   bool // The key cannot be part of the $kafka/ name, so a property carries it.
	mapped     bool // properties is up to date.
	properties packet.Properties
	nameBuffer []byte
}

// Load makes m the message of a record.
func (m *Message) Load(r *model.Record) {
	m.Record, m.Name = r, r.Key
	m.Retain, m.Expires, m.ViaKafka, m.mapped = false, 0, false, false
	m.Origin.Parse(r.ProtocolData)
	if len(r.Headers) > 0 {
		m.loadHeaders()
	}
	if !packet.IsName(m.Name) || IsReserved(m.Name) {
		m.Name = nil
	}
}

func (m *Message) loadHeaders() {
	var h model.Header
	for headers, named := model.ReadHeaders(m.Headers), false; headers.Next(&h); {
		switch id := meaning(&h); {
		case id == meansRetain:
			m.Retain = true
		case id == meansName && !named:
			m.Name, named = h.Value, true
		case id == packet.MessageExpiry && m.Expires == 0:
			m.Expires = parseTime(h.Value)
		}
	}
}

// NameViaKafka renames the message to $kafka/TOPIC/KEY.
func (m *Message) NameViaKafka(topic string) {
	name := append(append(m.nameBuffer[:0], KafkaPrefix...), topic...)
	fits := len(name)+len(m.Key) < packet.FieldBytesMax && (len(m.Key) == 0 || packet.IsName(m.Key))
	if fits && m.Key != nil {
		name = append(append(name, '/'), m.Key...)
	}
	m.Name, m.nameBuffer = name, name
	m.ViaKafka, m.keyApart, m.mapped = true, !fits, false
}

// Properties returns the result of Mapper.AppendProperties for m. It is computed once for all receivers of the message.
func (m *Message) Properties(mapper *Mapper, partition int32) packet.Properties {
	if !m.mapped {
		m.properties, m.mapped = mapper.AppendProperties(m.properties[:0], m, partition), true
	}
	return m.properties
}
