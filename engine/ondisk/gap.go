package ondisk

import (
	"math"

	"millrace/engine/model"
)

// GapSegment returns the draft of the file that replaces a lost segment, and covers the offsets from its base up to end. The next
// start completes it as a Loss.
func GapSegment(id model.ShardID, m *SegmentMeta, end int64) []byte {
	b := make([]byte, SegmentHeaderSize)
	header := m.Header(id)
	header.Compressed = false
	header.Put(b)

	for base := m.Base; base < end; {
		h := GapHeader(id.Identity(), m.Epoch, base, end)
		h.BaseTimestamp = model.LostTimestamp
		h.MaxTimestamp = model.LostTimestamp
		b = AppendEmpty(b, h)
		base = h.LastOffset + 1
	}
	return b
}

// IsGapDraft reports whether an append was written by GapSegment, and is yet to be completed as a Loss.
func IsGapDraft(h *model.AppendHeader) bool {
	return h.Lost() && h.BaseTimestamp == model.LostTimestamp
}

// AppendGap encodes the empty appends that cover the offsets from base up to end, whose records compaction has removed.
func AppendGap(dst []byte, identity uint32, epoch int32, base, end int64) []byte {
	for base < end {
		h := GapHeader(identity, epoch, base, end)
		dst = AppendEmpty(dst, h)
		base = h.LastOffset + 1
	}
	return dst
}

// AppendEmpty encodes an append that is a header alone.
func AppendEmpty(dst []byte, h model.AppendHeader) []byte {
	var frame [model.HeaderSize]byte
	h.Put(frame[:])
	return append(dst, frame[:]...)
}

// GapHeader returns an empty append for the offsets from base up to end, or as many as one append can cover.
func GapHeader(identity uint32, epoch int32, base, end int64) model.AppendHeader {
	return model.AppendHeader{
		Kind:          model.KindEmpty,
		Identity:      identity,
		Length:        model.HeaderSize,
		LeaderEpoch:   epoch,
		BaseOffset:    base,
		LastOffset:    base + min(end-base, math.MaxInt32) - 1,
		BaseTimestamp: -1,
		MaxTimestamp:  -1,
		ProducerID:    -1,
		ProducerEpoch: -1,
		BaseSequence:  -1,
		LastSequence:  -1,
	}
}
