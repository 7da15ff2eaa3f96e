package config

import (
	"errors"
	"strings"

	"millrace/engine/topicconfig"
)

// CompressAfter is the topic config, and its broker-wide default, for the age from which stored records are compressed.
const CompressAfter = "millrace.compress.after.ms"

// KeepCompressed is the topic config, and its broker-wide default, that enables packed appends.
const KeepCompressed = "millrace.keep.compressed"

// MinInsyncReplicas is the topic config, and its broker-wide default, whose built-in value depends on the replication factor.
const MinInsyncReplicas = "min.insync.replicas"

// Keep is a value of KeepCompressed.
type Keep uint8

// The values of KeepCompressed.
const (
	KeepUnset Keep = iota
	KeepNever
	KeepAuto
	KeepAlways
)

// MQTTDefaultTopic holds the MQTT messages which no other topic claims.
const MQTTDefaultTopic = topicconfig.MQTTDefault

// KeepOf parses a value of KeepCompressed. It returns KeepUnset for any other text.
func KeepOf(text string) Keep {
	switch strings.ToLower(strings.TrimSpace(text)) {
	case "false":
		return KeepNever
	case "auto":
		return KeepAuto
	case "true":
		return KeepAlways
	}
	return KeepUnset
}

func checkKeep(v Parsed) error {
	if KeepOf(v.Text) == KeepUnset {
		return errors.New("expected true, false or auto")
	}
	return nil
}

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
