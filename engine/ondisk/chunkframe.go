package ondisk

import (
	"encoding/binary"
	"fmt"
	"math"

	"millrace/engine/chunkformat"
	"millrace/perf"
)

// ChunkHeaderSize is the size of the header that precedes each chunk of a compressed segment; docs/contributing/format.md lists its
// bytes.
const (
	ChunkHeaderSize = 68
	chunkMagic      = 0x4D43484B // "MCHK"

	// The header has ChunkFrame.GrownBytes in 24 bits, and so in units of several bytes.
	grownUnit = 4
	grownMask = 1<<24 - 1
)

// A ChunkFrame is a chunk as a compressed segment holds it: a header and the stored appends. Its Position and Size include the header.
type ChunkFrame struct {
	chunkformat.Chunk
	Identity uint32
	// GrownBytes is the chunk's part of Unpacking.GrownBytes, for the replicas that are sent it.
	GrownBytes int64

	sum    uint32 // of Stored
	Stored []byte // nil if only the header was parsed
}

// IsChunkFrame reports whether b begins like a ChunkFrame. No append does.
func IsChunkFrame(b []byte) bool {
	return len(b) >= ChunkHeaderSize && binary.BigEndian.Uint32(b[4:]) == chunkMagic
}

// putHeader writes the header for f.Stored into dst[:ChunkHeaderSize].
func (f *ChunkFrame) putHeader(dst []byte) {
	be := binary.BigEndian
	d := dst[:ChunkHeaderSize:ChunkHeaderSize]

	be.PutUint32(d[4:], chunkMagic)
	be.PutUint32(d[8:], f.Identity)
	be.PutUint32(d[12:], uint32(f.Method)<<24|uint32(min(f.GrownBytes/grownUnit, grownMask)))
	be.PutUint32(d[16:], uint32(len(f.Stored)))
	be.PutUint32(d[20:], uint32(f.Bytes))
	be.PutUint32(d[24:], perf.CRC32C(f.Stored))
	be.PutUint64(d[28:], uint64(f.Position))
	be.PutUint64(d[36:], uint64(f.LogPosition))
	be.PutUint64(d[44:], uint64(f.Base))
	be.PutUint64(d[52:], uint64(f.End))
	be.PutUint64(d[60:], uint64(f.MaxTimestamp))

	be.PutUint32(d, perf.CRC32C(d[4:]))
}

// parseHeader reads and verifies the header at the start of b. Errors wrap ErrCorrupt.
func (f *ChunkFrame) parseHeader(b []byte) error {
	be := binary.BigEndian
	if !IsChunkFrame(b) || be.Uint32(b) != perf.CRC32C(b[4:ChunkHeaderSize]) {
		return fmt.Errorf("chunk header: %w", ErrCorrupt)
	}

	f.Identity = be.Uint32(b[8:])
	f.Method = chunkformat.Method(b[12])
	f.GrownBytes = int64(be.Uint32(b[12:])&grownMask) * grownUnit
	f.Size = ChunkHeaderSize + int64(be.Uint32(b[16:]))
	f.Bytes = int64(be.Uint32(b[20:]))
	f.sum = be.Uint32(b[24:])
	f.Position = int64(be.Uint64(b[28:]))
	f.LogPosition = int64(be.Uint64(b[36:]))
	f.Base = int64(be.Uint64(b[44:]))
	f.End = int64(be.Uint64(b[52:]))
	f.MaxTimestamp = int64(be.Uint64(b[60:]))
	f.Stored = nil

	if !plausible(&f.Chunk) {
		return fmt.Errorf("chunk header: %w: %d bytes with offsets %d to %d", ErrCorrupt, f.Bytes, f.Base, f.End-1)
	}
	return nil
}

// plausible reports whether a writer can have made the chunk. That bounds the memory which its reader allocates.
func plausible(c *chunkformat.Chunk) bool {
	stored := c.Size - ChunkHeaderSize
	sized := 0 < stored && stored <= c.Bytes && (c.Bytes <= CompressedAppendMax || stored == c.Bytes)
	placed := SegmentHeaderSize <= c.LogPosition && c.LogPosition <= math.MaxInt64-c.Bytes
	return sized && placed && 0 <= c.Base && c.Base < c.End
}

// Parse reads the frame at the start of b, and verifies both its checksums. Errors wrap ErrCorrupt.
func (f *ChunkFrame) Parse(b []byte) error {
	if err := f.parseHeader(b); err != nil {
		return err
	}
	if f.Size > int64(len(b)) || perf.CRC32C(b[ChunkHeaderSize:f.Size]) != f.sum {
		return fmt.Errorf("chunk with offsets %d to %d: %w: checksum does not match", f.Base, f.End-1, ErrCorrupt)
	}
	f.Stored = b[ChunkHeaderSize:f.Size]
	return nil
}

// StoredAppends verifies that b is the frame of c in the log with the given identity, and returns what follows its header. Errors wrap
// ErrCorrupt.
func StoredAppends(b []byte, c chunkformat.Chunk, identity uint32) ([]byte, error) {
	var f ChunkFrame
	if err := f.Parse(b); err != nil {
		return nil, err
	}
	if f.Chunk != c || f.Identity != identity {
		return nil, fmt.Errorf("chunk with offsets %d to %d: %w: another one is in its place", c.Base, c.End-1, ErrCorrupt)
	}
	return f.Stored, nil
}

// DecodeChunk is chunkformat.Decoder.Decode for the frame b of c. Errors wrap ErrCorrupt.
func DecodeChunk(d chunkformat.Decoder, dst, b []byte, c chunkformat.Chunk, identity uint32) ([]byte, error) {
	stored, err := StoredAppends(b, c, identity)
	if err != nil {
		return nil, err
	}
	appends, err := d.Decode(dst, stored, c, identity)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return appends, nil
}
