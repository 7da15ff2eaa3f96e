package ondisk

import (
	"encoding/binary"
	"fmt"
)

// ValueVersion is the first byte of every value, except that of a compressed segment.
const (
	ValueVersion           = 1
	compressedValueVersion = 2
)

const indexValueSize = 1 + 1 + 8 + 8

// AppendIndexValue appends the value of an index entry.
func AppendIndexValue(dst []byte, e *IndexEntry) []byte {
	dst = append(dst, ValueVersion, BoolByte(e.Block))
	dst = binary.BigEndian.AppendUint64(dst, uint64(e.Position))
	return binary.BigEndian.AppendUint64(dst, uint64(e.MaxBefore))
}

// MarshalBinary implements encoding.BinaryMarshaler.
func (e IndexEntry) MarshalBinary() ([]byte, error) {
	dst := binary.BigEndian.AppendUint64(nil, uint64(e.Offset))
	return AppendIndexValue(dst, &e), nil
}

// UnmarshalBinary implements encoding.BinaryUnmarshaler.
func (e *IndexEntry) UnmarshalBinary(b []byte) error {
	if len(b) != 8+indexValueSize || !e.parse(b[:8], b[8:]) {
		return fmt.Errorf("index entry: %w", ErrCorrupt)
	}
	return nil
}

// ParseIndexEntry decodes an index entry.
func ParseIndexEntry(key, value []byte) (e IndexEntry, ok bool) {
	const offsetAt = ShardKeySize + 8 + 4 // after the segment's number and generation
	if len(key) != offsetAt+8 {
		return e, false
	}
	ok = e.parse(key[offsetAt:], value)
	return e, ok
}

// parse reads an entry from its offset, 8 bytes, and its value.
func (e *IndexEntry) parse(offset, value []byte) (ok bool) {
	if len(value) != indexValueSize || value[0] != ValueVersion {
		return false
	}

	e.Offset = int64(binary.BigEndian.Uint64(offset))
	e.Block = value[1] == 1
	e.Position = int64(binary.BigEndian.Uint64(value[2:]))
	e.MaxBefore = int64(binary.BigEndian.Uint64(value[10:]))
	return e.Offset >= 0 && e.Position >= SegmentHeaderSize
}

// SegmentMeta describes a segment whose file and directory entry are durable. For an active segment, End and Bytes are
// those of the last checkpoint.
type SegmentMeta struct {
	Number           uint64
	Generation       uint32
	Sealed           bool
	Base, End        int64
	Bytes            int64
	Epoch            int32
	Created          int64
	MaxTimestamp     int64
	MaxTimestampBase int64
	LastWritten      int64
	// Uncompacted is that of the SegmentHeader. The encoded value of a plain segment lacks it, so it is false until someone has read
	// the header.
	Uncompacted     bool
	Compressed      bool
	CompressedBytes int64 // the size of the file, if it is compressed
	Unpacking
}

// Unpacking is what a compressed segment knows of its packed appends. It is stored under a key of its own. It is only a hint, and is lost
// with the index store.
type Unpacking struct {
	GrownBytes int64 // about how much of SegmentMeta.Bytes is due to unpacking
	Settled    bool  // no packed appends are left whose unpacking would pay
}

const unpackingValueSize = 1 + 4 + 1 + 8

// AppendUnpacking appends the encoded value of m.Unpacking.
func (m *SegmentMeta) AppendUnpacking(dst []byte) []byte {
	dst = append(dst, ValueVersion)
	dst = binary.BigEndian.AppendUint32(dst, m.Generation)
	dst = append(dst, BoolByte(m.Settled))
	return binary.BigEndian.AppendUint64(dst, uint64(m.GrownBytes))
}

// ParseUnpacking sets m.Unpacking, unless the value is invalid or of another generation.
func (m *SegmentMeta) ParseUnpacking(value []byte) {
	be := binary.BigEndian
	if len(value) == unpackingValueSize && value[0] == ValueVersion && be.Uint32(value[1:]) == m.Generation && m.Compressed {
		m.Unpacking = Unpacking{Settled: value[5] == 1, GrownBytes: max(int64(be.Uint64(value[6:])), 0)}
	}
}

// ArrivedBytes returns about the size that the segment had before it was unpacked. segment.bytes and compaction count that, as Kafka does.
func (m *SegmentMeta) ArrivedBytes() int64 { return max(m.Bytes-m.GrownBytes, SegmentHeaderSize) }

// GrownRatio returns the part of Bytes that is due to unpacking.
func (m *SegmentMeta) GrownRatio() float64 { return 1 - float64(m.ArrivedBytes())/float64(m.Bytes) }

// DiskBytes returns the space that the segment takes.
func (m *SegmentMeta) DiskBytes() int64 {
	if m.Compressed {
		return m.CompressedBytes
	}
	return m.Bytes
}

// Compacted is that of the SegmentHeader.
func (m *SegmentMeta) Compacted() bool { return m.Generation > 1 && !m.Uncompacted }

const (
	segmentValueSize    = 1 + 1 + 4 + 4 + 7*8
	compressedValueSize = segmentValueSize + 1 + 8
)

// Append appends the encoded value.
func (m *SegmentMeta) Append(dst []byte) []byte {
	be := binary.BigEndian
	version := byte(ValueVersion)
	if m.Compressed {
		version = compressedValueVersion
	}

	dst = append(dst, version, BoolByte(m.Sealed))
	dst = be.AppendUint32(dst, m.Generation)
	dst = be.AppendUint32(dst, uint32(m.Epoch))
	dst = be.AppendUint64(dst, uint64(m.Base))
	dst = be.AppendUint64(dst, uint64(m.End))
	dst = be.AppendUint64(dst, uint64(m.Bytes))
	dst = be.AppendUint64(dst, uint64(m.Created))
	dst = be.AppendUint64(dst, uint64(m.MaxTimestamp))
	dst = be.AppendUint64(dst, uint64(m.MaxTimestampBase))
	dst = be.AppendUint64(dst, uint64(m.LastWritten))
	if m.Compressed {
		dst = append(dst, BoolByte(m.Uncompacted))
		dst = be.AppendUint64(dst, uint64(m.CompressedBytes))
	}
	return dst
}

// Parse decodes an entry. rest is the part of its key after the shard. Errors wrap ErrCorrupt.
func (m *SegmentMeta) Parse(rest, value []byte) error {
	plain := len(value) == segmentValueSize && value[0] == ValueVersion
	m.Compressed = len(value) == compressedValueSize && value[0] == compressedValueVersion
	if len(rest) != 8 || (!plain && !m.Compressed) {
		return fmt.Errorf("segment entry: %w", ErrCorrupt)
	}

	be := binary.BigEndian
	m.Number = be.Uint64(rest)
	m.Sealed = value[1] == 1
	m.Generation = be.Uint32(value[2:])
	m.Epoch = int32(be.Uint32(value[6:]))
	m.Base = int64(be.Uint64(value[10:]))
	m.End = int64(be.Uint64(value[18:]))
	m.Bytes = int64(be.Uint64(value[26:]))
	m.Created = int64(be.Uint64(value[34:]))
	m.MaxTimestamp = int64(be.Uint64(value[42:]))
	m.MaxTimestampBase = int64(be.Uint64(value[50:]))
	m.LastWritten = int64(be.Uint64(value[58:]))
	if m.Compressed {
		m.Uncompacted = value[66] == 1
		m.CompressedBytes = int64(be.Uint64(value[67:]))
	}

	if m.Base < 0 || m.End < m.Base || m.Bytes < SegmentHeaderSize {
		return fmt.Errorf("segment entry: %w", ErrCorrupt)
	}
	return nil
}

// MarshalBinary implements encoding.BinaryMarshaler.
func (m SegmentMeta) MarshalBinary() ([]byte, error) {
	return m.AppendUnpacking(m.Append(binary.BigEndian.AppendUint64(nil, m.Number))), nil
}

// UnmarshalBinary implements encoding.BinaryUnmarshaler.
func (m *SegmentMeta) UnmarshalBinary(b []byte) error {
	numberEnd := min(8, len(b))
	valueEnd := max(len(b)-unpackingValueSize, numberEnd)
	err := m.Parse(b[:numberEnd], b[numberEnd:valueEnd])
	m.ParseUnpacking(b[valueEnd:])
	return err
}

// CheckpointValue records how far a shard's log is known to be durable and valid. Recovery scans the rest.
type CheckpointValue struct {
	Segment       uint64
	Position      int64
	Next          int64
	HighWatermark int64
	Epochs        []EpochEntry
}

// Append appends the encoded value.
func (c *CheckpointValue) Append(dst []byte) []byte {
	dst = append(dst, ValueVersion)
	dst = binary.BigEndian.AppendUint64(dst, c.Segment)
	dst = binary.BigEndian.AppendUint64(dst, uint64(c.Position))
	dst = binary.BigEndian.AppendUint64(dst, uint64(c.Next))
	dst = binary.BigEndian.AppendUint64(dst, uint64(c.HighWatermark))

	dst = binary.BigEndian.AppendUint32(dst, uint32(len(c.Epochs)))
	for _, e := range c.Epochs {
		dst = binary.BigEndian.AppendUint32(dst, uint32(e.Epoch))
		dst = binary.BigEndian.AppendUint64(dst, uint64(e.Start))
	}
	return dst
}

// Parse decodes the value. Errors wrap ErrCorrupt.
func (c *CheckpointValue) Parse(value []byte) error {
	const fixed = 1 + 4*8 + 4 // ends with the number of epochs
	const epochSize = 4 + 8
	be := binary.BigEndian
	if len(value) < fixed || value[0] != ValueVersion || int64(len(value)-fixed) != epochSize*int64(be.Uint32(value[33:])) {
		return fmt.Errorf("checkpoint: %w", ErrCorrupt)
	}

	c.Segment = be.Uint64(value[1:])
	c.Position = int64(be.Uint64(value[9:]))
	c.Next = int64(be.Uint64(value[17:]))
	c.HighWatermark = int64(be.Uint64(value[25:]))
	for b := value[fixed:]; len(b) > 0; b = b[epochSize:] {
		c.Epochs = append(c.Epochs, EpochEntry{
			Epoch: int32(be.Uint32(b)),
			Start: int64(be.Uint64(b[4:])),
		})
	}

	if c.Position < SegmentHeaderSize || c.Next < 0 {
		return fmt.Errorf("checkpoint: %w", ErrCorrupt)
	}
	return nil
}

// CleanedValue records the progress of compaction.
type CleanedValue struct {
	UpTo    int64 // all records below this offset have been compacted
	Horizon int64 // earliest time (ms) at which a tombstone below UpTo may be removed, or 0 if there is none
}

const cleanedValueSize = 1 + 2*8

// Append appends the encoded value.
func (c *CleanedValue) Append(dst []byte) []byte {
	dst = append(dst, ValueVersion)
	dst = binary.BigEndian.AppendUint64(dst, uint64(c.UpTo))
	return binary.BigEndian.AppendUint64(dst, uint64(c.Horizon))
}

// Parse decodes the value. Errors wrap ErrCorrupt.
func (c *CleanedValue) Parse(value []byte) error {
	if len(value) != cleanedValueSize || value[0] != ValueVersion {
		return fmt.Errorf("compaction: %w", ErrCorrupt)
	}
	c.UpTo = int64(binary.BigEndian.Uint64(value[1:]))
	c.Horizon = int64(binary.BigEndian.Uint64(value[9:]))
	return nil
}

// EpochEntry says that a leader epoch's first record has at least this offset.
type EpochEntry struct {
	Epoch int32
	Start int64
}
