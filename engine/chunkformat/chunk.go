package chunkformat

import (
	"encoding/binary"
	"fmt"

	"github.com/klauspost/compress/zstd"

	"millrace/engine/model"
)

// ChunkBytes limits the total size of a chunk's appends, unless it has only one.
const ChunkBytes = 1 << 20

// Chunk is a run of whole appends, and the unit of reading. The first append may begin below Base, and compaction may have left
// gaps.
type Chunk struct {
	Base, End      int64 // offsets
	Position, Size int64 // byte range in its file or object
	Bytes          int64 // uncompressed size of the appends
	MaxTimestamp   int64 // math.MinInt64 if there are no records
	Compressed     bool  // stored as one zstd frame
}

// Decoder restores the appends of chunks. It is safe for concurrent use.
type Decoder struct{ zstd *zstd.Decoder }

// NewDecoder returns a decoder, which needs no closing.
func NewDecoder() Decoder {
	d, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecodeAllCapLimit(true)) // only options can fail
	return Decoder{zstd: d}
}

// Decode verifies a chunk and returns its appends in dst, which is empty and has room for c.Bytes. Any error means damage.
func (d Decoder) Decode(dst, src []byte, c Chunk, identity uint32) (_ []byte, err error) {
	if c.Compressed {
		dst, err = d.zstd.DecodeAll(src, dst)
	} else {
		dst = append(dst, src...)
	}

	var h model.AppendHeader
	for rest := dst; err == nil && len(rest) > 0; {
		err = h.Verify(rest, identity)
		if err == nil {
			rest = rest[h.Length:]
		}
	}
	if err == nil && (int64(len(dst)) != c.Bytes || h.LastOffset < c.End-1) {
		err = fmt.Errorf("%d bytes up to offset %d: %w", len(dst), h.LastOffset, model.ErrMalformed)
	}

	if err != nil {
		// err is not wrapped, because errors of package model reach clients as a corrupt message, which they do not retry.
		return nil, fmt.Errorf("chunk at %d with offsets %d to %d: %v", c.Position, c.Base, c.End-1, err)
	}
	return dst, nil
}

// Part is a range of whole appends and blocks in a decoded chunk.
type Part struct {
	Header     model.AppendHeader // of the append that the first byte belongs to
	AtBlock    bool               // the part begins with a block header, in the middle of an append
	Start, End int                // positions
}

// Seek finds the part of a decoded chunk that begins with the block that holds offset, or the next block. The part has at most
// maxBytes, but at least one block, and also the append's next block if compaction has left gaps in the append.
// offset must be below the chunk's end. It does not allocate.
func Seek(appends []byte, identity uint32, offset int64, maxBytes int) (p Part) {
	at := 0
	length, last := model.PeekAppend(appends)
	for last < offset {
		at += length
		length, last = model.PeekAppend(appends[at:])
	}

	_ = p.Header.Parse(appends[at:], identity) // Decode has verified it
	p.Start, p.End = at, at+length
	if p.Header.BlockCount > 1 {
		p.seekBlock(appends[:p.End], offset, maxBytes)
		if p.End < at+length {
			return p
		}
	}

	for p.End < len(appends) {
		length, _ = model.PeekAppend(appends[p.End:])
		if p.End+length-p.Start > maxBytes {
			break
		}
		p.End += length
	}
	return p
}

// seekBlock narrows the part, which is the last append of b, to some of its blocks.
func (p *Part) seekBlock(b []byte, offset int64, maxBytes int) {
	after := func(at int) int {
		var block model.BlockHeader
		_ = block.Parse(b[at:])
		return at + block.Size()
	}
	firstOffset := func(at int) int64 { return int64(binary.BigEndian.Uint64(b[at+model.BlockHeaderSize:])) }

	p.End = after(p.Start + model.HeaderSize)
	for p.End < len(b) && firstOffset(p.End) <= offset {
		p.Start, p.End = p.End, after(p.End)
		p.AtBlock = true
	}

	// Compaction may have removed the offset and all later ones from the first block, so include the next.
	hasGaps := int64(p.Header.RecordCount) <= p.Header.LastOffset-p.Header.BaseOffset
	if p.End < len(b) && hasGaps {
		p.End = after(p.End)
	}

	for p.End < len(b) && after(p.End)-p.Start <= maxBytes {
		p.End = after(p.End)
	}
}

// Undated reports whether the chunk has records, but none with a timestamp.
func (c Chunk) Undated() bool { return c.MaxTimestamp == -1 }
