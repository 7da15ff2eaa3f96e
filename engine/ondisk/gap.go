package ondisk

import (
	"math"

	"millrace/engine/model"
)

// A gap segment replaces a lost segment. It covers the lost offsets with empty appends, like those that compaction leaves, so
// recovery, compaction and moves see a contiguous log. The index store keeps describing the lost file, which can therefore
// still be restored from a backup.

// GapSegment returns the file that covers the offsets from the segment's base up to end.
func GapSegment(id model.ShardID, m *SegmentMeta, end int64) []byte {
	b := make([]byte, SegmentHeaderSize)
	header := m.Header(id)
	header.Put(b)
	return AppendGap(b, id.Identity(), m.Epoch, m.Base, end)
}

// AppendGap encodes the empty appends that cover the offsets from base up to end.
func AppendGap(dst []byte, identity uint32, epoch int32, base, end int64) []byte {
	for base < end {
		h := GapHeader(identity, epoch, base, end)
		var frame [model.HeaderSize]byte
		h.Put(frame[:])
		dst, base = append(dst, frame[:]...), h.LastOffset+1
	}
	return dst
}

// GapHeader returns an empty append for the offsets from base up to end, or as many as one append can cover.
func GapHeader(identity uint32, epoch int32, base, end int64) model.AppendHeader {
	return model.AppendHeader{
		Kind: model.KindEmpty, Identity: identity, Length: model.HeaderSize, LeaderEpoch: epoch,
		BaseOffset: base, LastOffset: base + min(end-base, math.MaxInt32) - 1, BaseTimestamp: -1, MaxTimestamp: -1,
		ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1, LastSequence: -1,
	}
}
