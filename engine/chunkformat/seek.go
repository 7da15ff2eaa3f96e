package chunkformat

import (
	"encoding/binary"

	"millrace/engine/model"
)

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

	if len(appends)-p.Start <= maxBytes { // Walking the headers would miss the CPU's cache at each.
		p.End = len(appends)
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
	// A block that is malformed, or followed by too few bytes for another, reaches to the append's end. Its reader refuses it.
	after := func(at int) int {
		var block model.BlockHeader
		if block.Parse(b[at:]) != nil || len(b)-at-block.Size() < model.BlockHeaderSize+model.RecordOverhead {
			return len(b)
		}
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
