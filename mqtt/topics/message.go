package topics

import (
	"millrace/engine/model"
	"millrace/internal/fields"
	"millrace/mqtt/mapping"
	"millrace/mqtt/stored"
	"millrace/node/partition"
)

// Message is a record of a feed, interpreted as an MQTT message.
type Message struct {
	mapping.Message
	Feed *Feed
}

// Load makes m the message of a record of f.
func (m *Message) Load(f *Feed, r *model.Record) {
	m.Feed = f
	m.Message.Load(r)
}

// NameViaKafka renames the message to $kafka/TOPIC/KEY.
func (m *Message) NameViaKafka() { m.Message.NameViaKafka(m.Feed.Topic.Name) }

// Belongs reports whether the message is stored in a topic that may use its name. Without this check, permission to write
// one topic would be permission to publish under the names of all topics. A record that MQTT wrote was authorized under
// the claims of its time and is trusted, except in a compacted topic, which is also read from before its first claim.
func (m *Message) Belongs() bool {
	f := m.Feed
	return mapping.FromMQTT(m.Record) && !f.IsTable() || f.catalog.TopicOf(m.Name) == f.Topic.Name
}

// EncodeCopy returns the value of a copy in mqtt.sessions: the position of the original, followed by the record.
func EncodeCopy(source stored.Position, r *model.Record) []byte {
	b := source.Append(make([]byte, 0, 64+partition.RecordSize(r)), new(model.TopicID))
	return partition.AppendRecord(b, r)
}

// LoadDelivery is Load for the record that a delivery with the given flags refers to. If that is a copy, r is overwritten
// with the original. m.Name is nil if the original's topic has been deleted.
func (m *Message) LoadDelivery(f *Feed, r *model.Record, flags byte) {
	if c := f.catalog; f == c.Sessions {
		value := fields.New(r.Value)
		f = c.Feed(stored.ParsePosition(&value, new(model.TopicID)).Shard)
		if rest := value.Rest(); f.Topic == nil || !partition.NextRecord(&rest, r) {
			m.Name = nil
			return
		}
	}
	m.Load(f, r)
	if flags&stored.FlagViaKafka != 0 {
		m.NameViaKafka()
	}
}
