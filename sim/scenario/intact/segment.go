package intact

import (
	"bytes"
	"encoding/binary"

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
	From, To int64 // positions
	Header   model.AppendHeader
}

// InSegment returns the intact appends of a segment file, also those behind corruption.
func InSegment(file []byte, id model.ShardID) []Append {
	return scan(file, ondisk.SegmentHeaderSize, id.Identity())
}

func scan(b []byte, position int, identity uint32) (all []Append) {
	const magicAt = 4
	magic, next := binary.BigEndian.AppendUint16(nil, model.Magic), int64(0)
	for h := (model.AppendHeader{}); position+model.HeaderSize <= len(b); {
		// After a power cut, a block may hold stale appends from elsewhere in the file.
		if h.Verify(b[position:], identity) == nil && h.BaseOffset >= next {
			next = h.LastOffset + 1
			all = append(all, Append{Range{h.BaseOffset, next}, int64(position), int64(position) + int64(h.Length), h})
			position += int(h.Length)
		} else if skipped := bytes.Index(b[position+1+magicAt:], magic); skipped >= 0 {
			position += 1 + skipped
		} else {
			break
		}
	}
	return all
}
