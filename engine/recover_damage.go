package engine

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"

	"millrace/engine/marks"
	"millrace/engine/ondisk"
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

	supersedes := func(s *segment) bool { return s.number > number && s.base <= base && !s.compacted }
	return !slices.ContainsFunc(r.segments, supersedes)
}

// checkIndexCurrent returns errRecordLost if a recorded segment's file is missing because of a compaction or rewrite that the index store
// does not know of, as when corruption rolled the store back to an older state. A file that is lost after a crash in the middle of a swap
// looks the same, and the compaction's output has its records too. It runs before recovery removes any file.
func (r *shardRecovery) checkIndexCurrent(files map[uint64][]segmentFile) error {
	for number, m := range r.metas {
		there := func(f segmentFile) bool { return f.generation == m.Generation }
		if slices.ContainsFunc(files[number], there) {
			continue
		}

		merged, err := r.mergedSince(m)
		if err != nil {
			return err
		}
		if merged { //rule: an extension may be newer than the index store; off: false
			return fmt.Errorf("%w: the file of segment %d is missing, and an earlier one has its records", errRecordLost, number)
		}

		// A compaction's output has the number of the last segment that it replaces. Any other rewrite replaces only its own number.
		for later, generations := range files {
			for _, f := range generations {
				recorded := r.metas[later]
				unknown := f.rewritten() && (recorded == nil || f.generation > recorded.Generation)
				if later < number || !unknown {
					continue
				}
				uncompacted, err := r.uncompacted(later, f.generation)
				if err != nil {
					return err
				}
				if later == number || !uncompacted {
					return fmt.Errorf("%w: the file of segment %d is missing, and %s may have replaced it", errRecordLost, number, f.path)
				}
			}
		}
	}
	return nil
}

// mergedSince reports whether the file of an earlier compressed segment has grown since it was recorded, and now reaches the end of
// the missing one. It fails only for a shortage of resources.
func (r *shardRecovery) mergedSince(missing *ondisk.SegmentMeta) (bool, error) {
	fsys := r.shard.store.fs
	for _, m := range r.known.Segments {
		if m.Number >= missing.Number || !m.Compressed {
			continue
		}
		path := filepath.Join(r.shard.dir, ondisk.SegmentFileName(m.Number, m.Generation))
		if bytes, err := ondisk.SegmentDiskBytes(fsys, path); err != nil || bytes <= m.CompressedBytes {
			continue
		}

		file, err := ondisk.Compressed.Open(fsys, path)
		if err != nil {
			return false, onlyShortage(err)
		}
		reaches := len(file.Chunks().From(max(missing.End-1, missing.Base))) > 0
		file.Close()
		if reaches {
			return true, nil
		}
	}
	return false, nil
}

// checkpointsUntilDurable is the number of checkpoint intervals after which a sealed segment is assumed to be durable.
const checkpointsUntilDurable = 10

// longDurable reports, for a shard without a checkpoint, whether a gap in the sealed segment i is corruption rather than a
// write torn by a power cut. It assumes so if the next segment is so much older than the newest one that checkpoints must have
// covered it. Those checkpoints were lost with the index store, possibly before an earlier run that was too short to take new
// ones.
func (r *shardRecovery) longDurable(i int) bool {
	age := r.segments[len(r.segments)-1].created - r.segments[i+1].created
	return r.known.Checkpoint == nil && age > checkpointsUntilDurable*max(r.shard.store.opts.CheckpointInterval.Milliseconds(), 1)
}

// chunksReach reports whether a segment is compressed, and lists chunks up to the offset at which the next one begins. No power cut has
// torn those: they were fsynced before their plain file was removed or, if a leader has sent them, before the next segment was begun.
func (r *shardRecovery) chunksReach(s *segment, limit int64) bool {
	if !s.compressed {
		return false
	}
	h, err := r.shard.store.handles.openSegment(s)
	if err != nil {
		return false // The scan reports that.
	}
	defer h.release()
	return len(h.log.Chunks().From(limit-1)) > 0 //rule: a damaged chunk is no torn write; off: false
}

// emptied reports whether a replica's recorded segment has an empty file. No power cut does that, because a segment is recorded only
// once its header is durable.
func (r *shardRecovery) emptied(s *segment) bool {
	return r.shard.store.evidence.Member() && r.sizes[s.number] == 0 &&
		slices.ContainsFunc(r.known.Segments, func(m ondisk.SegmentMeta) bool { return m.Number == s.number })
}

// scanPastDamage keeps the log after damage in a segment that was durable, because one flipped bit must not cost all later records.
// It replays all that can be read, and notes the rest for a replay after its repair.
func (r *shardRecovery) scanPastDamage(s *segment, scan *appendScan) error {
	sh := r.shard
	sh.store.log.Error("segment is damaged: some of its offsets cannot be read", "segment", s.path,
		"position", scan.position, "offset", scan.next, "end_offset", scan.limit, "err", scan.bad)
	sh.suspectRange(scan.next, scan.limit)

	err := s.withFile(func(file io.ReaderAt) error {
		behind := ondisk.Scanner{File: file, Identity: sh.identity, Position: scan.position, Size: scan.size, Next: scan.next, End: scan.limit}
		for behind.Next < behind.End {
			e, stored, err := behind.Step()
			if err := cmp.Or(err, r.ctx.Err()); err != nil {
				return err
			}

			stored = replayable(&e, stored)
			//rule: the log is replayed behind damage; off: { scan.position, scan.next = e.To, e.End; continue }
			if stored != nil {
				scan.take(e.Header, stored)
			} else {
				unknownFrom := sh.transactions.Skip(e.Base, e.End)
				sh.replayMark.Set(marks.WithSpan(sh.replayMark.Spans(), unknownFrom, e.Base, e.End))
			}

			sh.store.progress.scanned(e.To - e.From)
			scan.position, scan.next = e.To, e.End
		}
		return nil
	})

	s.published.Store(scan.position)
	s.written.Store(scan.position)
	s.tail = scan.position
	s.writtenNext = scan.limit
	s.next.Store(scan.limit)
	return err
}

// listMissing adds to files the sealed segments that a replica has recorded but lacks, so that they are repaired like other damage.
// If the checkpoint does not cover one, an empty file is created for the scan to pass. A broker without replicas quarantines the
// shard instead, until the operator restores the files or gives them up.
func (r *shardRecovery) listMissing(files map[uint64][]segmentFile) error {
	checkpoint := r.known.Checkpoint
	if !r.shard.store.evidence.Member() || checkpoint == nil {
		return nil
	}

	present := slices.Sorted(maps.Keys(files))
	for number, m := range r.metas {
		covered := m.Sealed && number < checkpoint.Segment
		// At the start of the log, retention may have deleted it before the index store was rolled back.
		inside := len(present) > 0 && present[0] < number && number < present[len(present)-1]
		if files[number] != nil || (!covered && !inside) {
			continue
		}

		path := filepath.Join(r.shard.dir, ondisk.SegmentFileName(number, m.Generation))
		files[number] = []segmentFile{{number: number, generation: m.Generation, path: path, missing: covered}}
		if covered {
			continue
		}
		if err := ondisk.ReplaceFile(r.shard.store.fs, path, nil, true /* durable */); err != nil {
			return fmt.Errorf("replace missing segment %s: %w", path, err)
		}
	}
	return nil
}
