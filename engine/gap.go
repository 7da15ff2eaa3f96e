package engine

import (
	"bytes"
	"fmt"
	"math"

	"millrace/engine/model"
)

// A gap segment stands in for a lost one. It covers the lost offsets with empty appends, like those that compaction leaves,
// so recovery, compaction and moves see a whole log. The index store keeps describing the lost file, which can therefore
// still be restored from a backup.

// gapSegment returns the file that covers the offsets from the segment's base up to end.
func gapSegment(id model.ShardID, m *segmentMeta, end int64) []byte {
	b := make([]byte, segmentHeaderSize)
	header := segmentHeader{Shard: id, Number: m.number, Generation: m.generation, BaseOffset: m.base, LeaderEpoch: m.epoch, Created: m.created}
	header.put(b)
	for base := m.base; base < end; {
		count := min(end-base, math.MaxInt32)
		h := model.AppendHeader{
			Kind: model.KindEmpty, Identity: id.Identity(), Length: model.HeaderSize, LeaderEpoch: m.epoch,
			BaseOffset: base, LastOffset: base + count - 1, BaseTimestamp: -1, MaxTimestamp: -1,
			ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1, LastSequence: -1,
		}
		var frame [model.HeaderSize]byte
		h.Put(frame[:])
		b, base = append(b, frame[:]...), base+count
	}
	return b
}

// adoptGaps finds the gap segments among those that are shorter than recorded.
func (r *shardRecovery) adoptGaps() error {
	for i, s := range r.segments {
		size, recorded := r.sizes[s.number], s.published.Load()
		if size >= recorded {
			continue
		}
		if i+1 < len(r.segments) {
			if err := r.adoptGap(s, r.segments[i+1].base); err != nil {
				return fmt.Errorf("segment %s: %w", s.path, err)
			}
		}
		if !s.gap {
			r.shard.store.log.Error("segment is shorter than it was", "segment", s.path, "bytes", size, "recorded_bytes", recorded)
		}
	}
	return nil
}

// adoptGap marks s if it is a gap segment. It completes a bare segment header, which is what repairs of earlier versions left.
func (r *shardRecovery) adoptGap(s *segment, end int64) error {
	sh, store, m := r.shard, r.shard.store, s.meta()
	want, size := gapSegment(sh.id, &m, end), r.sizes[s.number]
	if size != segmentHeaderSize && size != int64(len(want)) {
		return nil
	}
	got, err := readFile(store.fs, s.path, size)
	if err != nil || !bytes.HasPrefix(want, got) {
		return err
	}
	if len(got) < len(want) {
		if err := replaceFile(store.fs, s.path, want, true); err != nil {
			return err
		}
	}
	m.bytes, m.end, m.sealed = int64(len(want)), end, s.recorded.Load()
	s.restore(&m)
	s.gap, r.sizes[s.number] = true, m.bytes
	store.log.Warn("records are lost: consumers skip their offsets", "topic", sh.topicName, "partition", sh.id.Partition,
		"segment", s.path, "offset", s.base, "next_good_offset", end)
	b := store.index.db.NewBatch()
	dropIndex(b, s, 0)
	return store.index.commit(b, false)
}
