package model

import "strconv"

// Kind says what an append is.
type Kind uint8

const (
	// KindData holds the records of one producer batch.
	KindData Kind = 1
	// KindControl holds a marker: commit, abort or coordinator epoch.
	KindControl Kind = 2
	// KindEmpty holds no records. It is the remainder of a producer's last batch after compaction.
	KindEmpty Kind = 3
)

// String returns the name of the kind.
func (k Kind) String() string {
	switch k {
	case KindData:
		return "data"
	case KindControl:
		return "control"
	case KindEmpty:
		return "empty"
	}
	return "kind-" + strconv.Itoa(int(k))
}

// Flags is the set of attribute bits of an append.
type Flags uint16

const (
	// FlagLogAppendTime means that the broker set the timestamps: every record has the append's MaxTimestamp.
	FlagLogAppendTime Flags = 1 << 0
	// FlagTransactional means that the records belong to a transaction.
	FlagTransactional Flags = 1 << 1
	// FlagControl means that the records are transaction markers, which applications do not see.
	FlagControl Flags = 1 << 2
	// FlagDeleteHorizon means that DeleteHorizon is set.
	FlagDeleteHorizon Flags = 1 << 3
	// FlagFramed means that the producer's snappy had the framing of snappy-java. Below feature level 17 it is never set.
	FlagFramed Flags = 1 << 4

	flagsKnown = FlagLogAppendTime | FlagTransactional | FlagControl | FlagDeleteHorizon | FlagFramed
)

// String returns the names of the set flags joined by "+", or "none".
func (f Flags) String() string {
	names := [...]string{"log-append-time", "transactional", "control", "delete-horizon", "framed"}
	s := ""
	for i, name := range names {
		if f&(1<<i) != 0 {
			s = join(s, name)
		}
	}
	if rest := f &^ flagsKnown; rest != 0 {
		s = join(s, "0x"+strconv.FormatUint(uint64(rest), 16))
	}
	if s == "" {
		return "none"
	}
	return s
}

func join(s, name string) string {
	if s == "" {
		return name
	}
	return s + "+" + name
}

// Codec is a kind of compression. Package packed implements them.
type Codec uint8

// The codecs of the first version.
const (
	CodecNone   Codec = 0
	CodecGzip   Codec = 1
	CodecSnappy Codec = 2
	CodecLZ4    Codec = 3
	CodecZstd   Codec = 4
	CodecMax          = CodecZstd
)

// String returns the name of the codec as it is spelled in settings.
func (c Codec) String() string {
	switch c {
	case CodecNone:
		return "none"
	case CodecGzip:
		return "gzip"
	case CodecSnappy:
		return "snappy"
	case CodecLZ4:
		return "lz4"
	case CodecZstd:
		return "zstd"
	}
	return "codec-" + strconv.Itoa(int(c))
}
