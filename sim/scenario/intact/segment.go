package intact

import (
	"bytes"
	"encoding/binary"

	"millrace/engine/chunkformat"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// Range holds the offsets [Base, End).
type Range struct{ Base, End int64 }

// Overlaps reports whether two ranges have an offset in common.
func (r Range) Overlaps(other Range) bool { return max(r.Base, other.Base) < min(r.End, other.End) }

// Append is an append whose checksums verify. A placeholder is none.
type Append struct {
	Range
	// From and To are the places in the file between which a wrong bit destroys it. The appends of a chunk share them.
	From, To int64
	Header   model.AppendHeader
	position int64  // in the segment's log
	stored   []byte // nil unless its Reader keepsBytes
}

// chunkMagic is in the header of each chunk.
const chunkMagic = "MCHK"

// Reader reads segments and objects, and remembers the chunks that it has decoded. The zero value is ready.
type Reader struct {
	keepsBytes bool
	decoder    *chunkformat.Decoder
	chunks     map[[ondisk.ChunkHeaderSize]byte][]Append // by their header, which has the checksum of the rest
}

// InSegment returns the intact appends of a segment file, also those behind corruption.
func (r *Reader) InSegment(file []byte, id model.ShardID) []Append {
	var header ondisk.SegmentHeader
	known := header.Parse(file) == nil
	if !known || header.Compressed {
		if all, found := r.inChunks(file, id.Identity()); known || found {
			return all
		}
	}
	return r.scan(file, ondisk.SegmentHeaderSize, id.Identity())
}

// inChunks finds the chunks of a compressed segment by their headers, and believes no footer.
func (r *Reader) inChunks(file []byte, identity uint32) (all []Append, found bool) {
	const magicAt = 4
	for position := int64(ondisk.SegmentHeaderSize); position+ondisk.ChunkHeaderSize <= int64(len(file)); {
		var f ondisk.ChunkFrame
		if f.Parse(file[position:]) == nil && f.Position == position && f.Identity == identity {
			// An interrupted extension may have left chunks behind those of the next.
			if len(all) == 0 || f.Base >= all[len(all)-1].End {
				all = append(all, r.inFrame([ondisk.ChunkHeaderSize]byte(file[position:]), f)...)
			}
			found = true
			position += f.Size
		} else if skipped := bytes.Index(file[position+1+magicAt:], []byte(chunkMagic)); skipped >= 0 {
			position += 1 + int64(skipped)
		} else {
			break
		}
	}
	return all, found
}

func (r *Reader) inFrame(header [ondisk.ChunkHeaderSize]byte, f ondisk.ChunkFrame) []Append {
	if known, ok := r.chunks[header]; ok {
		return known
	}
	all := r.decode(f.Stored, f.Chunk, f.Identity)
	for i := range all {
		all[i].From, all[i].To = f.Position, f.Position+f.Size
		all[i].position += f.LogPosition
	}
	r.chunks[header] = all
	return all
}

// decode returns the appends of a chunk, or none if that is corrupt.
func (r *Reader) decode(stored []byte, c chunkformat.Chunk, identity uint32) []Append {
	if r.decoder == nil {
		r.decoder = new(chunkformat.NewDecoder())
		r.chunks = map[[ondisk.ChunkHeaderSize]byte][]Append{}
	}
	appends, _ := r.decoder.Decode(make([]byte, 0, c.Bytes), stored, c, identity)
	return r.scan(appends, 0, identity)
}

func (r *Reader) scan(b []byte, position int, identity uint32) (all []Append) {
	const magicAt = 4
	magic, next := binary.BigEndian.AppendUint16(nil, model.Magic), int64(0)
	for h := (model.AppendHeader{}); position+model.HeaderSize <= len(b); {
		// After a power cut, a block may hold stale appends from elsewhere in the file.
		if h.Verify(b[position:], identity) == nil && h.BaseOffset >= next {
			next = h.LastOffset + 1
			from := int64(position)
			all = append(all, Append{Range: Range{h.BaseOffset, next}, From: from, To: from + int64(h.Length), Header: h, position: from})
			if r.keepsBytes {
				all[len(all)-1].stored = b[position:][:h.Length]
			}
			position += int(h.Length)
		} else if skipped := bytes.Index(b[position+1+magicAt:], magic); skipped >= 0 {
			position += 1 + skipped
		} else {
			break
		}
	}
	return all
}
