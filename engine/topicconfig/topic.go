// Package topicconfig declares the settings of a topic. meta/config resolves them; protocols and the engine read them.
//
// A new topic config is a field here, its row and its line of parseTopic in meta/config/table_topic.go, and the code
// that reads the field.
package topicconfig

import "time"

// Topic holds the settings in force for a topic. It is immutable and shared by the topic's partitions. Every value is
// literal: zero does not select a default.
type Topic struct {
	Compression          Compression // of the batches that are stored and fetched
	OnlyWorthwhile       bool        // CompressionProducer keeps only the codecs that save a tenth, as consumers of an upgraded topic may rely on
	CompressionGzipLevel int
	CompressionLZ4Level  int
	CompressionZstdLevel int

	CompressAfter time.Duration // the age from which stored records are compressed; negative for never

	MessageBytesMax             int // of a batch on the wire
	DecompressedMessageBytesMax int // of one record

	NoDownconversion bool // consumers that need a message format before Kafka 0.11 are refused

	LogAppendTime        bool  // the broker sets timestamps
	TimestampBeforeMaxMS int64 // how far a producer's timestamp may be behind the broker's clock
	TimestampAfterMaxMS  int64 // how far it may be ahead of the broker's clock

	SegmentBytes  int64         // a segment exceeds this by at most one append
	SegmentAge    time.Duration // from a segment's first append until it is sealed
	SegmentJitter time.Duration // the most that is subtracted from SegmentAge; varies by segment

	FlushMessages int64         // fsync before the acknowledgement once this many records are unsynced; math.MaxInt64 for never
	FlushInterval time.Duration // the longest time from a write to its fsync; math.MaxInt64 for no limit
	FlushAlone    bool          // acks=all waits for an fsync while only one replica is in sync

	CleanupDelete   bool          // enables RetentionAge and RetentionBytes
	RetentionAge    time.Duration // measured from a segment's largest timestamp; negative for no limit
	RetentionBytes  int64         // per partition; 0 deletes the active segment too; negative for no limit
	FileDeleteDelay time.Duration // from a segment's removal from the log until its file is deleted

	RemoteStorage       bool          // records go to the object store; node/tier applies retention, not the engine
	RemoteCopyDisabled  bool          // uploads are stopped
	LocalRetentionAge   time.Duration // how long uploaded segments are kept locally; negative for no limit
	LocalRetentionBytes int64         // limit on the local log, of which only uploaded segments are deleted; negative for no limit

	CleanupCompact         bool          // keeps the last record of each key in sealed segments
	DeleteRetention        time.Duration // how long a tombstone is kept after the first compaction that sees it
	MinCleanableDirtyRatio float64       // compaction waits until more than this share of the log is dirty
	MinCompactionLag       time.Duration // a segment whose largest timestamp is younger is not compacted
	MaxCompactionLag       time.Duration // older records are sealed and compacted whatever the dirty ratio

	TakesDeadLetters bool // share groups may write dead letters to this topic
	ClaimsMQTT       bool // mqtt.topics is set

	MinInsyncReplicas     int         // as configured, or 0; see cluster.Image.MinISR for what applies
	UncleanLeaderElection bool        // an out-of-sync replica may lead when no other is left
	LeaderThrottled       *ReplicaSet // replicas that send to out-of-sync followers at a limited rate
	FollowerThrottled     *ReplicaSet // replicas that pull at a limited rate while out of sync
}

// A partition with RetentionBytes has segmentsPerLimit segments or more, of at least rollBytesMin. After a check its final sizes exceed the
// limit by two of them at most: the oldest, which stays while the rest are too few, and the active one.
const (
	segmentsPerLimit = 10
	rollBytesMin     = 1 << 20
)

// LimitsBytes reports whether RetentionBytes also shortens segments, and applies between checks on a threatened disk. In a compacted log
// that would come before compaction has made room, and take the only values of keys.
func (t *Topic) LimitsBytes() bool {
	return t.CleanupDelete && !t.CleanupCompact && !t.RemoteStorage && t.RetentionBytes > 0
}

// RollBytes returns the disk bytes at which a segment ends. Only whole segments are deleted, so a low RetentionBytes lowers it.
func (t *Topic) RollBytes() int64 {
	if !t.LimitsBytes() {
		return t.SegmentBytes
	}
	return min(t.SegmentBytes, max(t.RetentionBytes/segmentsPerLimit, rollBytesMin))
}

// SlackBytes returns by how much a partition may exceed a RetentionBytes without being trimmed.
func SlackBytes(limit int64) int64 { return 2 * max(limit/segmentsPerLimit, rollBytesMin) }

// MQTTDefault names the topic that holds the MQTT messages which no other topic claims.
const MQTTDefault = "mqtt"

// Compression is a value of compression.type.
type Compression uint8

// The codecs. CompressionProducer keeps the producer's, and CompressionUncompressed never sends one.
const (
	CompressionProducer Compression = iota
	CompressionUncompressed
	CompressionGzip
	CompressionSnappy
	CompressionLZ4
	CompressionZstd
)
