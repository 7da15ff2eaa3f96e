package ondisk

import (
	"encoding/binary"

	"millrace/engine/model"
)

// IndexStride is the minimum distance between index entries in bytes. After an index lookup, a reader scans at most this many
// bytes plus one append or block.
const IndexStride = 64 << 10

// NoTimestamp is below every timestamp of a record.
const NoTimestamp = -1 << 63

// IndexEntry points to the first byte of an append or block. It serves seeks by offset and by time.
type IndexEntry struct {
	Offset   int64 // of the append's or block's first record
	Position int64
	// MaxBefore is at least the largest timestamp of the segment's records before the position.
	MaxBefore int64
	Block     bool // the entry points to a block inside an append
}

// IndexCandidates visits the positions in a stored append that an index entry may point to: first, which is the append's
// header, and the later blocks of a large append. The caller keeps those that are IndexStride apart.
func IndexCandidates(first IndexEntry, stored []byte, maxTimestamp int64, visit func(IndexEntry)) {
	visit(first)
	if len(stored) <= IndexStride || model.IsPacked(stored) {
		return
	}

	// Blocks have no maximum timestamp of their own, so that of the whole append serves as the bound.
	before := max(first.MaxBefore, maxTimestamp)
	for pos := nextBlock(stored, 0); pos != 0; pos = nextBlock(stored, pos) {
		visit(IndexEntry{Offset: FirstOffset(stored[pos:]), Position: first.Position + int64(pos), MaxBefore: before, Block: true})
	}
}

// nextBlock returns the position in the append b of the block after the one at pos, or 0 after the last. For pos 0 it returns
// the second block, since the append's header serves as the index entry of the first.
func nextBlock(b []byte, pos int) int {
	if pos == 0 {
		pos = model.HeaderSize
	}
	var block model.BlockHeader
	if pos >= len(b) || block.Parse(b[pos:]) != nil || block.Last {
		return 0
	}

	pos += block.Size()
	if pos+model.BlockHeaderSize+8 > len(b) {
		return 0
	}
	return pos
}

// FirstOffset returns the offset of the first record of the block that b begins with.
func FirstOffset(b []byte) int64 {
	return int64(binary.BigEndian.Uint64(b[model.BlockHeaderSize:]))
}
