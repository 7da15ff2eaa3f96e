// Package topicconfig declares the settings of a topic. meta/config resolves them; protocols and the engine read them.
//
// A new topic config is a field here, its row and its line of parseTopic in meta/config/table_topic.go, and the code
// that reads the field.
package topicconfig

import "time"

// Topic holds the settings in force for a topic. It is immutable and shared by the topic's partitions. Every value is
// literal: zero does not select a default.
type Topic struct {
	KeepCompressed       bool        // compressed batches are stored as packed appends
	Compression          Compression // of fetched batches, and with KeepCompressed of stored ones
	CompressionGzipLevel int
	CompressionLZ4Level  int
	CompressionZstdLevel int

	MessageBytesMax             int // of a batch on the wire
	DecompressedMessageBytesMax int // of one record

	LogAppendTime        bool  // the broker sets timestamps
	TimestampBeforeMaxMS int64 // how far a producer's timestamp may be behind the broker's clock
	TimestampAfterMaxMS  int64 // and how far ahead

	SegmentBytes  int64         // a segment exceeds this by at most one append
	SegmentAge    time.Duration // from a segment's first append until it is sealed
	SegmentJitter time.Duration // the most that is taken off SegmentAge; differs by segment

	FlushMessages int64         // unsynced records that force an fsync before the acknowledgement; math.MaxInt64: never
	FlushInterval time.Duration // from a write until its fsync; math.MaxInt64: never

	CleanupDelete   bool          // enables RetentionAge and RetentionBytes
	RetentionAge    time.Duration // by a segment's largest timestamp; negative: no limit
	RetentionBytes  int64         // of a partition; 0 deletes the active segment too; negative: no limit
	FileDeleteDelay time.Duration // from a segment's removal from the log until its file is deleted

	RemoteStorage       bool          // records go to the object store; node/tier applies retention, not the engine
	RemoteCopyDisabled  bool          // no more are uploaded
	LocalRetentionAge   time.Duration // of uploaded segments; negative: no limit
	LocalRetentionBytes int64         // of the local log, as far as it is uploaded; negative: no limit

	CleanupCompact         bool          // keeps the last record of each key in sealed segments
	DeleteRetention        time.Duration // of a tombstone, from the first compaction that met it
	MinCleanableDirtyRatio float64       // compaction waits until more than this share of the log is dirty
	MinCompactionLag       time.Duration // a segment whose largest timestamp is younger is not compacted
	MaxCompactionLag       time.Duration // older records are sealed and compacted whatever the dirty ratio

	TakesDeadLetters bool // share groups may write theirs here

	MinInsyncReplicas     int         // as configured; a partition with fewer replicas needs all of them
	UncleanLeaderElection bool        // an out-of-sync replica may lead when no other is left
	LeaderThrottled       *ReplicaSet // replicas that send to out-of-sync followers at a limited rate
	FollowerThrottled     *ReplicaSet // replicas that pull at a limited rate while out of sync
}

// Compression is what compression.type names.
type Compression uint8

// The codecs. CompressionProducer keeps the producer's codec with KeepCompressed, and otherwise fetches uncompressed.
const (
	CompressionProducer Compression = iota
	CompressionUncompressed
	CompressionGzip
	CompressionSnappy
	CompressionLZ4
	CompressionZstd
)
