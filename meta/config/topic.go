package config

import "millrace/engine/topicconfig"

// Topic holds the settings in force for a topic.
type Topic = topicconfig.Topic

// Compression is what compression.type names.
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
