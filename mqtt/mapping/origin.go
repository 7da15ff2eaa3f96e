package mapping

import (
	"encoding/binary"

	"millrace/engine/model"
	"millrace/internal/fields"
	"millrace/mqtt/stored"
)

// The protocol data of a record that MQTT wrote consists of protocolTag, a byte with the QoS and the flags below, and the
// fields that those flags announce.
const (
	protocolTag  = 2
	hasPublisher = 1 << 2
	hasSource    = 1 << 3
	isState      = 1 << 4
	isUnserved   = 1 << 5
)

// StateMark is the protocol data of the records in mqtt.sessions. A Kafka producer cannot set protocol data, so it cannot
// forge such a record. The last byte is the version of the value's format.
const StateMark = string(rune(protocolTag)) + string(rune(isState)) + "\x01"

// FromMQTT reports whether a record was written by the MQTT server rather than by a Kafka producer.
func FromMQTT(r *model.Record) bool {
	return len(r.ProtocolData) > 0 && r.ProtocolData[0] == protocolTag
}

// Origin is the decoded protocol data of a record.
type Origin struct {
	QoS       byte
	Publisher uint64          // The number of the publishing session, for No Local and QoS 2, or 0 if not recorded.
	Serial    uint64          // The sequence number among that session's QoS 2 messages.
	Source    stored.Position // In a record of mqtt.retained, the position of the original.
	Unserved  bool            // In a record with a Source, the index had no room for the name.
}

// Append appends the protocol data.
func (o *Origin) Append(dst []byte) []byte {
	switch {
	case o.Publisher != 0:
		dst = binary.BigEndian.AppendUint64(append(dst, protocolTag, o.QoS|hasPublisher), o.Publisher)
		return binary.AppendUvarint(dst, o.Serial)
	case !o.Source.Shard.Topic.IsZero():
		flags := o.QoS | hasSource
		if o.Unserved {
			flags |= isUnserved
		}
		return o.Source.Append(append(dst, protocolTag, flags), new(model.TopicID))
	}
	return append(dst, protocolTag, o.QoS)
}

// Parse reads protocol data. A record of another protocol gets QoS 2, so that the subscription's QoS alone decides.
func (o *Origin) Parse(data []byte) {
	*o = Origin{QoS: 2}
	if len(data) < 2 || data[0] != protocolTag {
		return
	}
	o.QoS = min(data[1]&3, 2)
	r := fields.New(data[2:])
	if data[1]&hasPublisher != 0 {
		o.Publisher, o.Serial = r.Uint64(), r.Uvarint()
	} else if data[1]&hasSource != 0 {
		o.Source, o.Unserved = stored.ParsePosition(&r, new(model.TopicID)), data[1]&isUnserved != 0
	}
}
