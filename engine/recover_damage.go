package engine

import (
	"cmp"
	"io"
	"slices"

	"millrace/engine/marks"
	"millrace/engine/ondisk"
)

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
