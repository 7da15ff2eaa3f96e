package engine

import (
	"fmt"
	"slices"
)

// recordLost reports whether the index store has lost its entry for a segment, as when corruption rolled it back to an older
// state. A segment that was deliberately deleted or truncated away is recognized by a recorded successor that begins at or
// below the log start or the segment's own base offset. If recovery has set that successor aside, the segment that superseded it
// takes its place, although no checkpoint may have recorded that one yet.
func (r *shardRecovery) recordLost(number uint64, base int64) bool {
	for i := range r.known.Segments {
		if m := &r.known.Segments[i]; m.Number > number && m.Base <= max(base, r.known.LogStart) {
			return false
		}
	}
	return !slices.ContainsFunc(r.segments, func(s *segment) bool { return s.number > number && s.base <= base && s.generation == 1 })
}

// recordBehind returns errRecordLost if a recorded segment's file is missing because of a compaction that the index store does
// not know of, as when corruption rolled the store back to an older state. It runs before recovery removes any file.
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
					return fmt.Errorf("%w: segment %d, which %s may have replaced", errRecordLost, number, f.path)
				}
			}
		}
	}
	return nil
}

// checkpointsUntilDurable is the number of checkpoint intervals after which a sealed segment is assumed to be durable.
const checkpointsUntilDurable = 10

// longDurable reports, for a shard without a checkpoint, whether a hole in the sealed segment i is corruption rather than a
// write torn by a power cut. It assumes so if the next segment is so much older than the newest one that checkpoints must have
// covered it. Those checkpoints were lost with the index store, possibly before an earlier run that was too short to take new
// ones.
func (r *shardRecovery) longDurable(i int) bool {
	age := r.segments[len(r.segments)-1].created - r.segments[i+1].created
	return r.known.Checkpoint == nil && age > checkpointsUntilDurable*max(r.shard.store.opts.CheckpointInterval.Milliseconds(), 1)
}

// bridge keeps the log after a hole in a segment that was durable, because one flipped bit must not cost all later records.
// Reads from the hole to the end of the segment return ErrCorrupt.
func (r *shardRecovery) bridge(s *segment, scan *appendScan, limit int64) {
	size := r.sizes[s.number]
	r.shard.store.log.Error("segment is damaged: its offsets from there on cannot be read", "segment", s.path,
		"position", scan.position, "offset", scan.next, "end_offset", limit, "err", scan.bad)
	r.shard.suspectRange(scan.next, limit)
	s.published.Store(size)
	s.written.Store(size)
	s.tail, s.writtenNext = size, limit
	s.next.Store(limit)
}
