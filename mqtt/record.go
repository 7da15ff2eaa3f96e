package mqtt

import (
	"encoding/binary"

	"millrace/engine/model"
	"millrace/perf/fields"
)

// Records wait for their append, sit in pages and travel between nodes in one flat encoding: offset, timestamp, and four
// fields, each with its length plus one, or 0 for null. In this package, TimestampDelta holds the whole timestamp.

func recordSize(r *model.Record) int {
	return 32 + len(r.Key) + len(r.Value) + len(r.Headers) + len(r.ProtocolData)
}

func appendRecord(dst []byte, r *model.Record) []byte {
	dst = binary.LittleEndian.AppendUint64(dst, uint64(r.Offset))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(r.TimestampDelta))
	return appendNullable(appendNullable(appendNullable(appendNullable(dst, r.Key), r.Value), r.Headers), r.ProtocolData)
}

func setOffset(record []byte, offset int64) { binary.LittleEndian.PutUint64(record, uint64(offset)) }

func appendNullable(dst, b []byte) []byte {
	if b == nil {
		return append(dst, 0, 0, 0, 0)
	}
	return append(binary.LittleEndian.AppendUint32(dst, uint32(len(b)+1)), b...)
}

// nextRecord moves the first record of *src into r, and reports whether there was a whole one.
func nextRecord(src *[]byte, r *model.Record) bool {
	b := *src
	if len(b) < 16 {
		return false
	}
	r.Offset, r.TimestampDelta = int64(binary.LittleEndian.Uint64(b)), int64(binary.LittleEndian.Uint64(b[8:]))
	r.Key, b = cutNullable(b[16:])
	r.Value, b = cutNullable(b)
	r.Headers, b = cutNullable(b)
	r.ProtocolData, *src = cutNullable(b)
	return *src != nil
}

// cutNullable returns a nil rest if b is too short.
func cutNullable(b []byte) (field, rest []byte) {
	if len(b) < 4 {
		return nil, nil
	}
	switch end := 3 + uint64(binary.LittleEndian.Uint32(b)); {
	case end == 3:
		return nil, b[4:]
	case end <= uint64(len(b)):
		return b[4:end], b[end:]
	}
	return nil, nil
}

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
	if *o = (origin{qos: 2}); len(data) < 2 || data[0] != protocolTag {
		return
	}
	o.qos = min(data[1]&3, 2)
	if r := fields.New(data[2:]); data[1]&hasPublisher != 0 {
		o.publisher, o.serial = r.Uint64(), r.Uvarint()
	} else if data[1]&hasSource != 0 {
		o.source = parsePosition(&r, new(model.TopicID))
	}
}

// position is a place in a partition.
type position struct {
	Shard  model.ShardID
	Offset int64 // if negative, minus a timestamp: the first record that is not older
	Epoch  int32 // the leader epoch under which Offset was valid, which detects a truncation; -1: unknown
}

// append leaves out the topic id if it is that of the previous position.
func (p position) append(dst []byte, previous *model.TopicID) []byte {
	if dst = fields.AppendBool(dst, p.Shard.Topic != *previous); p.Shard.Topic != *previous {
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
