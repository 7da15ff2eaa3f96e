package retained

import (
	"encoding/binary"

	"millrace/engine/model"
	"millrace/internal/fields"
	"millrace/mqtt/stored"
	"millrace/mqtt/topics"
)

// entry describes the retained message of a name.
type entry struct {
	source    stored.Position
	copy      int64 // The offset in mqtt.retained, or -1 until the copy is committed.
	timestamp int64
	expires   int64
	qos       byte
	inTable   bool // The message is retained only because its topic is compacted.
	truncated bool // The original was lost to a truncation, so the source offset will be another record's.
	reserved  bool // There is no message yet: the entry holds room for one that was admitted, until it expires.
}

// supersedes reports whether m is a record that is read again after a restart, or an older one from another partition.
// Offsets alone cannot tell, because a truncation reuses them.
func (e *entry) supersedes(m *topics.Message) bool {
	if e.source.Shard == m.Feed.ID {
		return e.source.Offset >= m.Offset && e.timestamp >= m.TimestampDelta
	}
	return e.timestamp > m.TimestampDelta
}

// An encoded entry begins with its QoS and these flags.
const (
	flagInTable = 4 << iota
	flagTruncated
	flagReserved
	flagExpires
)

// codec packs an entry into about 14 bytes, as the value of a filter.Index. They never leave memory.
type codec struct {
	epoch   int64 // Times are encoded as their distance from this one.
	shards  []model.ShardID
	numbers map[model.ShardID]int // The index of each partition in shards.
	buffer  []byte
}

func flagIf(set bool, flag byte) byte {
	if set {
		return flag
	}
	return 0
}

// encode returns bytes that are valid until the next call.
func (c *codec) encode(e *entry) []byte {
	number, known := c.numbers[e.source.Shard]
	if !known {
		number = len(c.shards)
		c.shards, c.numbers[e.source.Shard] = append(c.shards, e.source.Shard), number
	}
	b := append(c.buffer[:0], e.qos|flagIf(e.inTable, flagInTable)|flagIf(e.truncated, flagTruncated)|
		flagIf(e.reserved, flagReserved)|flagIf(e.expires != 0, flagExpires))
	for _, n := range [...]int64{int64(number), e.source.Offset, e.copy + 1} {
		b = binary.AppendUvarint(b, uint64(n))
	}
	b = binary.AppendVarint(b, e.timestamp-c.epoch)
	if e.expires != 0 {
		b = binary.AppendVarint(b, e.expires-c.epoch)
	}
	c.buffer = b
	return b
}

func (c *codec) decode(b []byte) entry {
	r := fields.New(b)
	flags := r.Byte()
	e := entry{
		source: stored.At(c.shards[r.Uvarint()], int64(r.Uvarint())), copy: int64(r.Uvarint()) - 1, timestamp: r.Varint() + c.epoch,
		qos: flags & 3, inTable: flags&flagInTable != 0, truncated: flags&flagTruncated != 0, reserved: flags&flagReserved != 0,
	}
	if flags&flagExpires != 0 {
		e.expires = r.Varint() + c.epoch
	}
	return e
}
