package engine

import (
	"fmt"
	"slices"
)

// recordLost tells whether the index store lost what it had on record of a segment, as where damage took it back
// to an older state. What was deleted or cut has a successor on record that begins at or below the log start, or
// where the segment does.
func (r *shardRecovery) recordLost(number uint64, base int64) bool {
	for i := range r.known.Segments {
		if m := &r.known.Segments[i]; m.Number > number && m.Base <= max(base, r.known.LogStart) {
			return false
		}
	}
	return true
}

// recordBehind tells whether a segment that is on record has no file any more because of a compaction that is not on
// record, as where damage took the index store back to an older state. Nothing has been removed yet.
func (r *shardRecovery) recordBehind(files map[uint64][]segmentFile) error {
	for number, m := range r.metas {
		there := func(f segmentFile) bool { return f.generation == m.Generation }
		if slices.ContainsFunc(files[number], there) {
			continue
		}
		for later, generations := range files {
			for _, f := range generations {
				recorded := r.metas[later]
				if later >= number && f.generation > 1 && (recorded == nil || f.generation > recorded.Generation) {
					return fmt.Errorf("%w: segment %d, which %s may stand for", errRecordLost, number, f.path)
				}
			}
		}
	}
	return nil
}

// checkpointsUntilDurable is after how many intervals of checkpoints a sealed segment is taken for durable.
const checkpointsUntilDurable = 10

// longDurable tells, where no checkpoint does, whether a hole in a segment that others follow is damage and not what a
// power cut tore: the next segment is so much older than the newest that checkpoints have passed since, which went with the
// index store, be it before an earlier start that ended too soon to take new ones.
func (r *shardRecovery) longDurable(i int) bool {
	age := r.segments[len(r.segments)-1].created - r.segments[i+1].created
	return r.known.Checkpoint == nil && age > checkpointsUntilDurable*max(r.shard.store.opts.CheckpointInterval.Milliseconds(), 1)
}

// bridge keeps what is behind a hole in a segment that was durable: one flipped bit must not cost all that came
// after. Reads of the offsets between answer ErrCorrupt.
func (r *shardRecovery) bridge(s *segment, scan *appendScan, limit int64) {
	size := r.sizes[s.number]
	r.shard.store.log.Error("segment is damaged: its offsets from there on cannot be read", "segment", s.path,
		"position", scan.position, "offset", scan.next, "end_offset", limit, "err", scan.bad)
	r.shard.noteDamage(limit, fmt.Errorf("%w: segment %s at %d", ErrCorrupt, s.path, scan.position))
	s.published.Store(size)
	s.written.Store(size)
	s.tail, s.writtenNext = size, limit
	s.next.Store(limit)
}
