package ondisk

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"millrace/engine/model"
)

// Kinds of keys in the index store. A key begins with its kind. For all but KeyClean, the topic id (16 bytes) and the partition
// (u32) follow, so that a shard's keys of one kind are adjacent. Integers are big-endian; docs/contributing/format.md lists the
// keys and values.
const (
	KeyClean      = 'c' // the last stop was clean
	KeyStart      = 'l' // log start
	KeyCheckpoint = 'k' // recovery checkpoint
	KeySegment    = 's' // + number u64: a segment whose file is durable
	KeyUnpacking  = 'n' // + number u64: the Unpacking of a compressed segment
	KeyIndex      = 'i' // + number u64, generation u32, offset u64
	KeyArchive    = 'a' // + offset u64 of the last marker: a block of ended transactions
	KeyCleaned    = 'd' // progress of compaction
	KeyMoved      = 'm' // the directory that the shard was moved to
	KeyDropped    = 'x' // deleted just before a stop, or being reset: the next start removes the files and the other keys
)

// ShardKinds returns all kinds of keys that belong to shards, given those of derived state. KeyUnpacking follows KeySegment, which
// it adds to.
func ShardKinds(stateKeys []byte) []byte {
	return append(slices.Clone(stateKeys), KeyStart, KeyCheckpoint, KeySegment, KeyUnpacking, KeyIndex, KeyArchive, KeyCleaned, KeyMoved,
		KeyDropped)
}

// ShardKeySize is the length of a key's kind and shard.
const ShardKeySize = 1 + 16 + 4

// AppendShardKey appends the part of a key that names the shard.
func AppendShardKey(dst []byte, kind byte, id model.ShardID) []byte {
	dst = append(dst, kind)
	dst = append(dst, id.Topic[:]...)
	return binary.BigEndian.AppendUint32(dst, uint32(id.Partition))
}

// ShardKeyEnd returns the exclusive upper bound of a shard's keys of one kind.
func ShardKeyEnd(kind byte, id model.ShardID) []byte {
	return prefixEnd(AppendShardKey(nil, kind, id))
}

// prefixEnd returns the smallest key above all keys with the given prefix. It modifies prefix.
func prefixEnd(prefix []byte) []byte {
	for i := len(prefix) - 1; i >= 0; i-- {
		prefix[i]++
		if prefix[i] != 0 {
			return prefix[:i+1]
		}
	}
	return nil
}

// ParseShardKey splits a key into its shard and the rest.
func ParseShardKey(key []byte) (id model.ShardID, rest []byte, ok bool) {
	if len(key) < ShardKeySize {
		return id, nil, false
	}
	copy(id.Topic[:], key[1:])
	id.Partition = int32(binary.BigEndian.Uint32(key[17:]))
	return id, key[ShardKeySize:], id.Partition >= 0
}

// AppendIndexKey appends the key of an index entry.
func AppendIndexKey(dst []byte, id model.ShardID, number uint64, generation uint32, offset int64) []byte {
	dst = AppendShardKey(dst, KeyIndex, id)
	dst = binary.BigEndian.AppendUint64(dst, number)
	dst = binary.BigEndian.AppendUint32(dst, generation)
	return binary.BigEndian.AppendUint64(dst, uint64(offset))
}

// AppendSegmentKey appends the key of a SegmentMeta.
func AppendSegmentKey(dst []byte, id model.ShardID, number uint64) []byte {
	dst = AppendShardKey(dst, KeySegment, id)
	return binary.BigEndian.AppendUint64(dst, number)
}

// AppendUnpackingKey appends the key of a segment's Unpacking.
func AppendUnpackingKey(dst []byte, id model.ShardID, number uint64) []byte {
	dst = AppendShardKey(dst, KeyUnpacking, id)
	return binary.BigEndian.AppendUint64(dst, number)
}

// CompareShardIDs orders shards as their keys are ordered.
func CompareShardIDs(a, b model.ShardID) int {
	return cmp.Or(bytes.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Partition, b.Partition))
}
