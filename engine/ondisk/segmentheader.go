package ondisk

import (
	"encoding/binary"
	"fmt"

	"millrace/engine/model"
	"millrace/perf"
)

// SegmentHeaderSize is the size of the frame that a segment file begins with; docs/contributing/format.md lists its bytes.
const (
	SegmentHeaderSize = 128
	segmentMagic      = 0x4D525347 // "MRSG"
	plainVersion      = 1
	compressedVersion = 2 // so that earlier releases refuse the file
	flagUncompacted   = 1 << 0
)

// SegmentHeader is the header at the start of a segment file.
type SegmentHeader struct {
	Shard       model.ShardID
	Number      uint64
	Generation  uint32
	BaseOffset  int64
	LeaderEpoch int32
	Created     int64 // milliseconds since the epoch
	// Uncompacted marks a later generation from which no record was removed, other than below the log start. Earlier releases
	// neither set nor read it.
	Uncompacted bool
	Compressed  bool // chunks follow the header, and not appends
}

// Compacted reports whether compaction may have changed the records, and left gaps between the appends.
func (h *SegmentHeader) Compacted() bool { return h.Generation > 1 && !h.Uncompacted }

// Header returns the header of the segment's file.
func (m *SegmentMeta) Header(id model.ShardID) SegmentHeader {
	return SegmentHeader{
		Shard:       id,
		Number:      m.Number,
		Generation:  m.Generation,
		BaseOffset:  m.Base,
		LeaderEpoch: m.Epoch,
		Created:     m.Created,
		Uncompacted: m.Uncompacted,
		Compressed:  m.Compressed,
	}
}

// Put writes the frame with its checksum into dst[:SegmentHeaderSize].
func (h *SegmentHeader) Put(dst []byte) {
	be := binary.BigEndian
	d := dst[:SegmentHeaderSize:SegmentHeaderSize]
	clear(d)

	be.PutUint32(d[4:], segmentMagic)
	be.PutUint16(d[8:], plainVersion)
	if h.Compressed {
		be.PutUint16(d[8:], compressedVersion)
	}
	if h.Uncompacted {
		be.PutUint16(d[10:], flagUncompacted)
	}
	copy(d[12:], h.Shard.Topic[:])
	be.PutUint32(d[28:], uint32(h.Shard.Partition))
	be.PutUint64(d[32:], h.Number)
	be.PutUint32(d[40:], h.Generation)
	be.PutUint32(d[44:], uint32(h.LeaderEpoch))
	be.PutUint64(d[48:], uint64(h.BaseOffset))
	be.PutUint64(d[56:], uint64(h.Created))

	be.PutUint32(d, perf.CRC32C(d[4:]))
}

// Parse reads and verifies the frame at the start of b. Errors wrap ErrCorrupt, or model.ErrVersion.
func (h *SegmentHeader) Parse(b []byte) error {
	be := binary.BigEndian
	if len(b) < SegmentHeaderSize {
		return fmt.Errorf("segment header: %w: %d bytes", ErrCorrupt, len(b))
	}
	d := b[:SegmentHeaderSize:SegmentHeaderSize]
	if be.Uint32(d[4:]) != segmentMagic {
		return fmt.Errorf("segment header: %w: not a segment", ErrCorrupt)
	}
	if be.Uint32(d) != perf.CRC32C(d[4:]) {
		return fmt.Errorf("segment header: %w: checksum does not match", ErrCorrupt)
	}
	version := be.Uint16(d[8:])
	if version != plainVersion && version != compressedVersion {
		return fmt.Errorf("segment header: %w %d, this program knows %d and %d", model.ErrVersion, version, plainVersion, compressedVersion)
	}

	h.Compressed = version == compressedVersion
	h.Uncompacted = be.Uint16(d[10:])&flagUncompacted != 0
	copy(h.Shard.Topic[:], d[12:])
	h.Shard.Partition = int32(be.Uint32(d[28:]))
	h.Number = be.Uint64(d[32:])
	h.Generation = be.Uint32(d[40:])
	h.LeaderEpoch = int32(be.Uint32(d[44:]))
	h.BaseOffset = int64(be.Uint64(d[48:]))
	h.Created = int64(be.Uint64(d[56:]))

	if h.BaseOffset < 0 || h.Shard.Partition < 0 {
		return fmt.Errorf("segment header: %w: base offset %d, partition %d", ErrCorrupt, h.BaseOffset, h.Shard.Partition)
	}
	return nil
}
