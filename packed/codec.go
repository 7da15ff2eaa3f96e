package packed

import (
	"millrace/engine/model"
	"millrace/engine/topicconfig"
)

// codec is one row of the table of codecs.
type codec struct {
	setting      topicconfig.Compression
	unpack       func(u *Unpacker, src []byte) error
	newWriter    func(level int) (writer, error)
	defaultLevel int
	fastLevel    int
	level        func(*topicconfig.Topic) int
}

var codecs = [model.CodecMax + 1]codec{
	model.CodecGzip: {
		setting: topicconfig.CompressionGzip, unpack: unpackGzip, newWriter: newGzipWriter, defaultLevel: -1, fastLevel: 6,
		level: func(t *topicconfig.Topic) int { return t.CompressionGzipLevel },
	},
	model.CodecSnappy: {
		setting: topicconfig.CompressionSnappy, unpack: unpackSnappy, newWriter: newSnappyWriter,
		level: func(*topicconfig.Topic) int { return 0 },
	},
	model.CodecLZ4: {
		setting: topicconfig.CompressionLZ4, unpack: unpackLZ4, newWriter: newLZ4Writer, defaultLevel: lz4LevelDefault,
		level: func(t *topicconfig.Topic) int { return t.CompressionLZ4Level },
	},
	model.CodecZstd: {
		setting: topicconfig.CompressionZstd, unpack: unpackZstd, newWriter: newZstdWriter, defaultLevel: 3, fastLevel: 1,
		level: func(t *topicconfig.Topic) int { return t.CompressionZstdLevel },
	},
}

func known(c model.Codec) bool { return c != model.CodecNone && c <= model.CodecMax }

// Method is a codec with a level as in compression.CODEC.level. The zero value means no compression.
type Method struct {
	Codec model.Codec
	Level int
	// Framed gives snappy the framing of snappy-java. It means nothing for other codecs.
	Framed bool
	// IfWorthwhile applies the method only to a batch that Worthwhile accepts and that needs no new compression.
	IfWorthwhile bool
}

// Worthwhile reports whether compression saves a tenth.
func Worthwhile(compressedBytes, contentBytes int) bool { return 10*compressedBytes <= 9*contentBytes }

// Default returns a codec at its default level.
func Default(c model.Codec) Method {
	if !known(c) {
		return Method{Codec: c}
	}
	return Method{Codec: c, Level: codecs[c].defaultLevel}
}

// Fast returns a codec at the fastest level that gives about the bytes of its usual producers.
func Fast(c model.Codec) Method {
	if !known(c) {
		return Method{Codec: c}
	}
	return Method{Codec: c, Level: codecs[c].fastLevel}
}

// Configured returns the method that a topic's compression.type selects. For "producer" and "uncompressed" that is no
// compression. As in Kafka, snappy is framed.
func Configured(t *topicconfig.Topic) Method {
	for c := model.CodecNone + 1; c <= model.CodecMax; c++ {
		if codecs[c].setting == t.Compression {
			return Method{Codec: c, Level: codecs[c].level(t), Framed: true}
		}
	}
	return Method{}
}

// Stored returns how a topic stores a batch that its producer sent with the given codec.
func Stored(t *topicconfig.Topic, sent model.Codec) Method {
	if t.Compression == topicconfig.CompressionProducer {
		m := Default(sent)
		m.IfWorthwhile = t.OnlyWorthwhile
		return m
	}
	return Configured(t)
}
