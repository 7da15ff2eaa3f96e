package mqtt

import (
	"encoding/binary"

	"millrace/engine/model"
	"millrace/internal/fields"
	"millrace/node/partition"
)

// Records are those of node/partition: TimestampDelta holds the whole timestamp.

func recordSize(r *model.Record) int                  { return partition.RecordSize(r) }
func appendRecord(dst []byte, r *model.Record) []byte { return partition.AppendRecord(dst, r) }
func nextRecord(src *[]byte, r *model.Record) bool    { return partition.NextRecord(src, r) }

// The protocol data of a record is protocolTag, a byte with the QoS and these flags, and the fields that they announce.
const (
	protocolTag  = 2
	hasPublisher = 1 << 2
	hasSource    = 1 << 3
	isState      = 1 << 4 // marks the records of mqtt.sessions, so that a Kafka producer cannot forge one
)

// origin is what only MQTT knows of a record.
type origin struct {
	qos       byte
	publisher uint64   // the session's number, for No Local and QoS 2; 0: not recorded
	serial    uint64   // counts the session's QoS 2 messages
	source    position // of the original, in a record of mqtt.retained
}

func (o *origin) append(dst []byte) []byte {
	switch {
	case o.publisher != 0:
		dst = binary.BigEndian.AppendUint64(append(dst, protocolTag, o.qos|hasPublisher), o.publisher)
		return binary.AppendUvarint(dst, o.serial)
	case !o.source.Shard.Topic.IsZero():
		return o.source.append(append(dst, protocolTag, o.qos|hasSource), new(model.TopicID))
	}
	return append(dst, protocolTag, o.qos)
}

// parse gives a record of another protocol QoS 2, so that the subscription decides.
func (o *origin) parse(data []byte) {
	*o = (origin{qos: 2})
	if len(data) < 2 || data[0] != protocolTag {
		return
	}
	o.qos = min(data[1]&3, 2)
	if r := fields.New(data[2:]); data[1]&hasPublisher != 0 {
		o.publisher, o.serial = r.Uint64(), r.Uvarint()
	} else if data[1]&hasSource != 0 {
		o.source = parsePosition(&r, new(model.TopicID))
	}
}

// position is a place in a partition, with a stored form.
type position partition.Position

// append leaves out the topic id if it is that of the previous position.
func (p position) append(dst []byte, previous *model.TopicID) []byte {
	dst = fields.AppendBool(dst, p.Shard.Topic != *previous)
	if p.Shard.Topic != *previous {
		dst, *previous = append(dst, p.Shard.Topic[:]...), p.Shard.Topic
	}
	return appendVarints(dst, int64(p.Shard.Partition), p.Offset, int64(p.Epoch))
}

func parsePosition(r *fields.Reader, previous *model.TopicID) position {
	if r.Bool() {
		*previous = r.ID()
	}
	return position{model.ShardID{Topic: *previous, Partition: int32(r.Varint())}, r.Varint(), int32(r.Varint())}
}

func findPosition(list []position, id model.ShardID) (position, bool) {
	for _, p := range list {
		if p.Shard == id {
			return p, true
		}
	}
	return position{}, false
}

func appendVarints(dst []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		dst = binary.AppendVarint(dst, n)
	}
	return dst
}

func appendCount(dst []byte, n int) []byte { return binary.AppendUvarint(dst, uint64(n)) }
