package stored

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"millrace/engine/model"
	"millrace/internal/fields"
)

// Position is an offset in a partition. It can be converted to partition.Position.
type Position struct {
	Shard model.ShardID
	// Offset is a record's offset. A negative value is a negated timestamp in Unix milliseconds, and stands for the first
	// record that is not older.
	Offset int64
	// Epoch is the leader epoch in which Offset was valid, or -1 if that is unknown. It is used to detect a truncation.
	Epoch int32
}

// At returns the position of an offset whose leader epoch is unknown.
func At(id model.ShardID, offset int64) Position {
	return Position{Shard: id, Offset: offset, Epoch: -1}
}

// Extent is the range of offsets in a partition: from the log start offset up to the high watermark.
type Extent struct{ Start, End int64 }

// Presence is the outcome of an attempt to read the record at a position.
type Presence uint8

// The outcomes of a read.
const (
	Found   Presence = iota
	Pending          // The record is being loaded, and the caller is run again later.
	Deleted          // The position is below the log start offset.
	Absent           // No record has that offset, for example after compaction.
)

// CompareShards defines the order of all sorted lists of partitions and positions.
func CompareShards(a, b model.ShardID) int {
	return cmp.Or(bytes.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Partition, b.Partition))
}

// Search returns a partition's position in a list that is sorted by CompareShards.
func Search(list []Position, id model.ShardID) (Position, bool) {
	i, ok := slices.BinarySearchFunc(list, id, func(p Position, id model.ShardID) int { return CompareShards(p.Shard, id) })
	if !ok {
		return Position{}, false
	}
	return list[i], true
}

// Find returns a partition's position in a list in any order.
func Find(list []Position, id model.ShardID) (Position, bool) {
	for _, p := range list {
		if p.Shard == id {
			return p, true
		}
	}
	return Position{}, false
}

// Append appends the encoded position. It omits the topic ID if that equals *previous, and updates *previous.
func (p Position) Append(dst []byte, previous *model.TopicID) []byte {
	dst = fields.AppendBool(dst, p.Shard.Topic != *previous)
	if p.Shard.Topic != *previous {
		dst, *previous = append(dst, p.Shard.Topic[:]...), p.Shard.Topic
	}
	return appendVarints(dst, int64(p.Shard.Partition), p.Offset, int64(p.Epoch))
}

// ParsePosition reads a position that Append wrote.
func ParsePosition(r *fields.Reader, previous *model.TopicID) Position {
	if r.Bool() {
		*previous = r.ID()
	}
	return Position{model.ShardID{Topic: *previous, Partition: int32(r.Varint())}, r.Varint(), int32(r.Varint())}
}

// EncodePositions returns the stored form of a list of positions.
func EncodePositions(list []Position) []byte { return appendPositions(nil, list, new(model.TopicID)) }

// ParsePositions reads a list that EncodePositions wrote. It returns nil for empty input.
func ParsePositions(b []byte) []Position {
	r := fields.New(b)
	return parsePositions(nil, &r, new(model.TopicID))
}

func appendPositions(dst []byte, list []Position, previous *model.TopicID) []byte {
	dst = appendCount(dst, len(list))
	for _, p := range list {
		dst = p.Append(dst, previous)
	}
	return dst
}

func parsePositions(dst []Position, r *fields.Reader, previous *model.TopicID) []Position {
	for range r.Count(4) {
		dst = append(dst, ParsePosition(r, previous))
	}
	return dst
}

func appendVarints(dst []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		dst = binary.AppendVarint(dst, n)
	}
	return dst
}

func appendCount(dst []byte, n int) []byte { return binary.AppendUvarint(dst, uint64(n)) }

// ClaimTimes records when each existing topic first claimed MQTT names, as a timestamp position in its partition 0.
// Without it, a session that was offline at that time would be sent the topic's earlier records. A claim that was made
// while there was no coordinator is missing from the list, which loses no message. The list is never modified in place.
type ClaimTimes []Position

// PartitionTag identifies a partition in the 47 bits that a stored session.Receipt has room for. It relies on topic IDs
// being random.
func PartitionTag(id model.ShardID) int64 {
	return int64(binary.BigEndian.Uint64(id.Topic[:])>>18) + int64(id.Partition) + 1
}
