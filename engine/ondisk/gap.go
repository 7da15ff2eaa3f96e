package ondisk

import (
	"math"

	"millrace/engine/model"
)

// A gap segment stands in for a lost one. It covers the lost offsets with empty appends, like those that compaction leaves,
// so recovery, compaction and moves see a whole log. The index store keeps describing the lost file, which can therefore
// still be restored from a backup.

// GapSegment returns the file that covers the offsets from the segment's base up to end.
func GapSegment(id model.ShardID, m *SegmentMeta, end int64) []byte {
	b := make([]byte, SegmentHeaderSize)
	header := SegmentHeader{Shard: id, Number: m.Number, Generation: m.Generation, BaseOffset: m.Base, LeaderEpoch: m.Epoch, Created: m.Created}
	header.Put(b)
	for base := m.Base; base < end; {
		count := min(end-base, math.MaxInt32)
		h := model.AppendHeader{
			Kind: model.KindEmpty, Identity: id.Identity(), Length: model.HeaderSize, LeaderEpoch: m.Epoch,
			BaseOffset: base, LastOffset: base + count - 1, BaseTimestamp: -1, MaxTimestamp: -1,
			ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1, LastSequence: -1,
		}
		var frame [model.HeaderSize]byte
		h.Put(frame[:])
		b, base = append(b, frame[:]...), base+count
	}
	return b
}
