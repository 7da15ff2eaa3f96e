package engine

import (
	"bytes"
	"fmt"

	"millrace/engine/ondisk"
)

// adoptGaps examines the segments that are shorter than recorded. Each is either a gap segment, which a repair left in place of
// lost records, or damaged.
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
		deleted := i+1 < len(r.segments) && r.segments[i+1].base <= r.shard.logStart.Load() // by retention, which the index store forgot
		if !s.gap && !deleted {
			r.shard.store.log.Error("segment is shorter than recorded", "segment", s.path, "bytes", size, "recorded_bytes", recorded)
			if s.recorded.Load() {
				r.shard.suspectRange(s.base, s.next.Load())
			}
		}
	}
	return nil
}

// adoptGap sets s.gap if s is a gap segment. If the file is a bare segment header, as repairs of earlier versions left it,
// adoptGap writes the rest.
func (r *shardRecovery) adoptGap(s *segment, end int64) error {
	sh, store, m := r.shard, r.shard.store, s.meta()
	want, size := ondisk.GapSegment(sh.id, &m, end), r.sizes[s.number]
	if size != ondisk.SegmentHeaderSize && size != int64(len(want)) {
		return nil
	}
	got, err := ondisk.ReadFile(store.fs, s.path, size)
	if err != nil || !bytes.HasPrefix(want, got) {
		return err
	}
	if len(got) < len(want) {
		if err := ondisk.ReplaceFile(store.fs, s.path, want, true); err != nil {
			return err
		}
	}
	m.Bytes, m.End, m.Sealed = int64(len(want)), end, s.recorded.Load()
	s.restore(&m)
	s.gap, r.sizes[s.number] = true, m.Bytes
	sh.gapsEnd.Store(end)
	store.log.Warn("records are lost: consumers skip their offsets", "topic", sh.topicName, "partition", sh.id.Partition,
		"segment", s.path, "offset", s.base, "next_good_offset", end)
	b := store.index.NewBatch()
	b.DeleteIndex(s.id(), 0)
	return store.index.Commit(b, false)
}
