package config

import "millrace/engine/topicconfig"

// CompressAfter is the topic config, and its broker-wide default, for the age from which stored records are compressed.
const CompressAfter = "millrace.compress.after.ms"

// MinInsyncReplicas is the topic config, and its broker-wide default, whose built-in value depends on the replication factor.
const MinInsyncReplicas = "min.insync.replicas"

// MQTTDefaultTopic holds the MQTT messages which no other topic claims.
const MQTTDefaultTopic = topicconfig.MQTTDefault

// Topic holds the settings in force for a topic.
type Topic = topicconfig.Topic

// Compression is a value of compression.type.
type Compression = topicconfig.Compression

// The codecs.
const (
	CompressionProducer     = topicconfig.CompressionProducer
	CompressionUncompressed = topicconfig.CompressionUncompressed
	CompressionGzip         = topicconfig.CompressionGzip
	CompressionSnappy       = topicconfig.CompressionSnappy
	CompressionLZ4          = topicconfig.CompressionLZ4
	CompressionZstd         = topicconfig.CompressionZstd
)

// compressionOf converts a validated value of compression.type.
func compressionOf(text string) Compression {
	switch text {
	case "uncompressed":
		return CompressionUncompressed
	case "gzip":
		return CompressionGzip
	case "snappy":
		return CompressionSnappy
	case "lz4":
		return CompressionLZ4
	case "zstd":
		return CompressionZstd
	}
	return CompressionProducer
}

// replicaSetOf parses a validated list of throttled replicas. It skips entries whose numbers do not fit 32 bits.
func replicaSetOf(list []string) *topicconfig.ReplicaSet {
	if len(list) == 0 {
		return nil
	}
	set := &topicconfig.ReplicaSet{All: list[0] == "*", Listed: map[topicconfig.Replica]bool{}}
	for _, element := range list {
		before, after, _ := cutLast(element, ':')
		partition, isPartition := parseNumber(before, Int)
		broker, isBroker := parseNumber(after, Int)
		if isPartition && isBroker {
			set.Listed[topicconfig.Replica{Partition: int32(partition), Broker: int32(broker)}] = true
		}
	}
	return set
}
