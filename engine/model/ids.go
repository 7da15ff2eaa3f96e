package model

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"

	"millrace/perf"
)

// TopicID names a topic for its whole life; a re-created topic gets a new one.
type TopicID [16]byte

// String returns 32 hexadecimal digits.
func (t TopicID) String() string { return hex.EncodeToString(t[:]) }

// IsZero reports whether t is the zero id, which names no topic.
func (t TopicID) IsZero() bool { return t == TopicID{} }

// ShardID names one partition's log.
type ShardID struct {
	Topic     TopicID
	Partition int32
}

// String returns the name of the shard's directory: topic id in hexadecimal, a dash, the partition.
func (s ShardID) String() string { return fmt.Sprintf("%s-%d", s.Topic, s.Partition) }

// Identity returns a hash of the shard id, which is stored in each of the shard's appends and seeds their checksums. It is the
// same on all replicas, so followers can store the leader's bytes unchanged.
func (s ShardID) Identity() uint32 {
	var b [20]byte
	copy(b[:], s.Topic[:])
	binary.BigEndian.PutUint32(b[16:], uint32(s.Partition))
	return perf.CRC32C(b[:])
}
