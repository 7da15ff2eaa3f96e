package model

import (
	"encoding/binary"
	"fmt"
	"math"

	"millrace/perf"
)

const (
	// HeaderSize is the size of an append's header frame in bytes.
	HeaderSize = 104
	// Magic is stored at byte 4 of every append header.
	Magic = 0x4D52
	// Version is the append format version that this program writes.
	Version = 1
)

// AppendHeader is the header frame of an append: everything that is the same for all its records.
type AppendHeader struct {
	Kind  Kind
	Flags Flags
	Codec Codec // the compression of the producer's original batch
	// BodyCodec is the compression of a packed append's body, and CodecNone for an append of blocks.
	BodyCodec Codec
	// Identity is the ShardID.Identity of the append's shard. It also seeds the append's checksums.
	Identity uint32
	// Length is the size of the whole append in bytes, including this header and all blocks.
	Length      uint32
	RecordCount uint32
	BlockCount  uint32
	LeaderEpoch int32
	// BaseOffset and LastOffset are the inclusive range of offsets assigned to the append. They do not change when compaction
	// removes records.
	BaseOffset int64
	LastOffset int64
	// Timestamps are milliseconds since the epoch. A record's is BaseTimestamp plus its delta.
	BaseTimestamp int64
	MaxTimestamp  int64
	ProducerID    int64 // -1 if the producer is not idempotent
	ProducerEpoch int16
	BaseSequence  int32 // -1 if the append has no sequence numbers
	LastSequence  int32
	DeleteHorizon int64 // 0 unless FlagDeleteHorizon
	// TransactionStarted tells apart the transactions of a producer that does not bump its epoch. In the append that opens one, it is
	// the coordinator's start time of that transaction, and otherwise 0. It is stored in the place of DeleteHorizon, which only an
	// ended transaction gets.
	TransactionStarted int64
	// BodyCRC is the unseeded checksum of a packed body and ContentLength its decompressed size. Both are 0 otherwise.
	BodyCRC       uint32
	ContentLength uint32
}

// Put writes the frame with its checksum into dst[:HeaderSize].
func (h *AppendHeader) Put(dst []byte) {
	be := binary.BigEndian
	d := dst[:HeaderSize:HeaderSize]

	be.PutUint16(d[4:], Magic)
	d[6] = Version
	d[7] = byte(h.Kind)
	be.PutUint16(d[8:], uint16(h.Flags))
	d[10] = byte(h.Codec)
	d[11] = byte(h.BodyCodec)
	be.PutUint32(d[12:], h.Identity)
	be.PutUint32(d[16:], h.Length)
	be.PutUint32(d[20:], h.RecordCount)
	be.PutUint32(d[24:], h.BlockCount)
	be.PutUint32(d[28:], uint32(h.LeaderEpoch))
	be.PutUint64(d[32:], uint64(h.BaseOffset))
	be.PutUint64(d[40:], uint64(h.LastOffset))
	be.PutUint64(d[48:], uint64(h.BaseTimestamp))
	be.PutUint64(d[56:], uint64(h.MaxTimestamp))
	be.PutUint64(d[64:], uint64(h.ProducerID))
	be.PutUint16(d[72:], uint16(h.ProducerEpoch))
	be.PutUint16(d[74:], 0)
	be.PutUint32(d[76:], uint32(h.BaseSequence))
	be.PutUint32(d[80:], uint32(h.LastSequence))
	if h.Flags&FlagDeleteHorizon != 0 {
		be.PutUint64(d[84:], uint64(h.DeleteHorizon))
	} else {
		be.PutUint64(d[84:], uint64(h.TransactionStarted))
	}
	be.PutUint32(d[92:], h.BodyCRC)
	be.PutUint32(d[96:], h.ContentLength)
	clear(d[100:])

	be.PutUint32(d, perf.UpdateCRC32C(h.Identity, d[4:]))
}

// Parse reads the header frame at the start of b and verifies it for the shard with the given identity. b need not contain the
// append's blocks. Errors: ErrShort, ErrNotAppend, ErrForeign, ErrChecksum, ErrVersion, ErrKind, ErrFlags, ErrBodyCodec,
// ErrMalformed. After an error, h is undefined.
func (h *AppendHeader) Parse(b []byte, identity uint32) error {
	be := binary.BigEndian
	if len(b) < HeaderSize {
		return ErrShort
	}
	d := b[:HeaderSize:HeaderSize]
	if be.Uint16(d[4:]) != Magic {
		return ErrNotAppend
	}

	// The checksum is seeded with the stored identity, so that another shard's append can be told from damage.
	h.Identity = be.Uint32(d[12:])
	if be.Uint32(d) != perf.UpdateCRC32C(h.Identity, d[4:]) {
		return fmt.Errorf("append header: %w", ErrChecksum)
	}
	if h.Identity != identity {
		return fmt.Errorf("append header: %w", ErrForeign)
	}
	if d[6] != Version {
		return fmt.Errorf("append header: %w %d, this program knows %d", ErrVersion, d[6], Version)
	}

	h.Kind = Kind(d[7])
	h.Flags = Flags(be.Uint16(d[8:]))
	h.Codec = Codec(d[10])
	h.BodyCodec = Codec(d[11])
	h.Length = be.Uint32(d[16:])
	h.RecordCount = be.Uint32(d[20:])
	h.BlockCount = be.Uint32(d[24:])
	h.LeaderEpoch = int32(be.Uint32(d[28:]))
	h.BaseOffset = int64(be.Uint64(d[32:]))
	h.LastOffset = int64(be.Uint64(d[40:]))
	h.BaseTimestamp = int64(be.Uint64(d[48:]))
	h.MaxTimestamp = int64(be.Uint64(d[56:]))
	h.ProducerID = int64(be.Uint64(d[64:]))
	h.ProducerEpoch = int16(be.Uint16(d[72:]))
	h.BaseSequence = int32(be.Uint32(d[76:]))
	h.LastSequence = int32(be.Uint32(d[80:]))
	if h.Flags&FlagDeleteHorizon != 0 {
		h.DeleteHorizon = int64(be.Uint64(d[84:]))
		h.TransactionStarted = 0
	} else {
		h.DeleteHorizon = 0
		h.TransactionStarted = int64(be.Uint64(d[84:]))
	}
	h.BodyCRC = be.Uint32(d[92:])
	h.ContentLength = be.Uint32(d[96:])

	if h.BodyCodec > CodecMax {
		return fmt.Errorf("append header: %w %d", ErrBodyCodec, d[11])
	}
	reserved := uint64(be.Uint16(d[74:])) | uint64(be.Uint32(d[100:]))
	if !h.Packed() {
		reserved |= be.Uint64(d[92:])
	}
	if h.Flags&^flagsKnown != 0 || reserved != 0 {
		return fmt.Errorf("append header: %w %s, reserved bytes %x", ErrFlags, h.Flags, reserved)
	}
	return h.check()
}

// check rejects a header whose checksum is valid but whose fields contradict each other.
func (h *AppendHeader) check() error {
	switch h.Kind {
	case KindData, KindControl:
		if h.RecordCount == 0 || (h.BlockCount == 0 && !h.Packed()) || h.BlockCount > h.RecordCount {
			return fmt.Errorf("append header: %w: %d records in %d blocks", ErrMalformed, h.RecordCount, h.BlockCount)
		}
	case KindEmpty:
		if h.RecordCount != 0 || h.BlockCount != 0 {
			return fmt.Errorf("append header: %w: empty append with %d records in %d blocks", ErrMalformed,
				h.RecordCount, h.BlockCount)
		}
	default:
		return fmt.Errorf("append header: %w %d", ErrKind, uint8(h.Kind))
	}
	if (h.Kind == KindControl) != (h.Flags&FlagControl != 0) {
		return fmt.Errorf("append header: %w: kind %s with flags %s", ErrMalformed, h.Kind, h.Flags)
	}

	span := h.LastOffset - h.BaseOffset
	if h.BaseOffset < 0 || h.LastOffset < h.BaseOffset || h.LastOffset == math.MaxInt64 ||
		span > math.MaxInt32 || int64(h.RecordCount) > span+1 {
		return fmt.Errorf("append header: %w: %d records in offsets %d to %d", ErrMalformed,
			h.RecordCount, h.BaseOffset, h.LastOffset)
	}

	if h.Packed() {
		return h.checkPacked()
	}
	least := HeaderSize + int64(h.BlockCount)*BlockHeaderSize + int64(h.RecordCount)*RecordOverhead
	if int64(h.Length) < least || h.Length > math.MaxInt32 {
		return fmt.Errorf("append header: %w: length %d for %d records in %d blocks", ErrMalformed,
			h.Length, h.RecordCount, h.BlockCount)
	}
	if h.Kind == KindEmpty && h.Length != HeaderSize {
		return fmt.Errorf("append header: %w: length %d of an empty append", ErrMalformed, h.Length)
	}
	return nil
}

// PeekCodecs returns the Kind, Codec and BodyCodec of the append at the start of b, without verifying them.
func PeekCodecs(b []byte) (kind Kind, sent, body Codec) {
	return Kind(b[7]), Codec(b[10]), Codec(b[11])
}

// PeekAppend returns the length and the last offset of the append at the start of b, which must already be verified.
func PeekAppend(b []byte) (length int, lastOffset int64) {
	return int(binary.BigEndian.Uint32(b[16:])), int64(binary.BigEndian.Uint64(b[40:]))
}
