package mqtt

import (
	"millrace/engine/model"
	"millrace/mqtt/packet"
)

// message is a record as MQTT sees it. It shares the bytes of its page.
type message struct {
	*model.Record
	origin
	feed     *feed
	name     []byte // nil: the record has no legal name
	retain   bool
	expires  int64 // Unix milliseconds; 0: never
	viaKafka bool  // name begins with $kafka/
	keyApart bool  // and cannot hold the key

	mapped     bool // properties is set, once for all receivers
	properties packet.Properties
	nameBuffer []byte
}

func (m *message) load(f *feed, r *model.Record) {
	m.Record, m.feed, m.name = r, f, r.Key
	m.retain, m.expires, m.viaKafka, m.mapped = false, 0, false, false
	m.origin.parse(r.ProtocolData)
	if len(r.Headers) > 0 {
		m.loadHeaders()
	}
	if !packet.IsName(m.name) || isReserved(m.name) {
		m.name = nil
	}
}

func (m *message) loadHeaders() {
	var h model.Header
	for headers, named := model.ReadHeaders(m.Headers), false; headers.Next(&h); {
		switch id := meaning(&h); {
		case id == meansRetain:
			m.retain = true
		case id == meansName && !named:
			m.name, named = h.Value, true
		case id == packet.MessageExpiry && m.expires == 0:
			m.expires = parseTime(h.Value)
		}
	}
}

// nameViaKafka renames the message to $kafka/TOPIC/KEY.
func (m *message) nameViaKafka() {
	name := append(append(m.nameBuffer[:0], kafkaPrefix...), m.feed.topic.Name...)
	fits := len(name)+len(m.Key) < packet.FieldBytesMax && (len(m.Key) == 0 || packet.IsName(m.Key))
	if fits && m.Key != nil {
		name = append(append(name, '/'), m.Key...)
	}
	m.name, m.nameBuffer, m.viaKafka, m.keyApart, m.mapped = name, name, true, !fits, false
}
