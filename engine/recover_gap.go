package engine

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"millrace/diskio"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// A gap segment takes the place of a segment that an operator has given up. The repair only writes a draft. The next start completes
// it with the markers of the transactions that ended there (recover_gapoutcomes.go), and records it like any segment. So every rebuild,
// replica and upload finds the same outcomes in the log.

// adoptGaps examines the sealed segments that are not as the index store describes them, or that it describes as gaps. It logs any
// segment that is shorter than recorded, and queues a sealed one for the damageLocator.
func (r *shardRecovery) adoptGaps() error {
	for i, s := range r.segments {
		sealed := i+1 < len(r.segments)
		if sealed {
			if err := r.adoptGap(s, r.segments[i+1].base); err != nil {
				return fmt.Errorf("segment %s: %w", s.path, err)
			}
		}

		size, recorded := r.sizes[s.number], s.published.Load()
		deleted := sealed && r.segments[i+1].base <= r.shard.logStart.Load() // by retention, which the index store forgot
		if size < recorded && !deleted {
			r.shard.store.log.Error("segment is shorter than recorded", "segment", s.path, "bytes", size, "recorded_bytes", recorded)
			if s.recorded.Load() {
				r.shard.suspectRange(s.base, s.next.Load())
			}
		}
	}
	return nil
}

// adoptGap brings a segment in line with its file, if that is a gap, or a backup that has replaced a gap. end is the base offset of the
// next segment. A draft is first rewritten as a complete gap.
func (r *shardRecovery) adoptGap(s *segment, end int64) error {
	sh := r.shard
	size, recorded := r.sizes[s.number], s.published.Load()
	wasGap := s.markedAsGap()
	if !wasGap && (size == recorded || ondisk.MayBePadding(recorded, size)) {
		return nil
	}

	head := make([]byte, min(size, ondisk.SegmentHeaderSize+model.HeaderSize))
	err := r.withFile(s, func(file io.ReaderAt) error {
		_, err := file.ReadAt(head, 0)
		return err
	})
	if diskio.Short(err) {
		return err
	}
	if err != nil || len(head) < ondisk.SegmentHeaderSize {
		return nil // That is damage, which the caller or the scan reports.
	}

	var first model.AppendHeader
	intact := first.Parse(head[ondisk.SegmentHeaderSize:], sh.identity) == nil
	switch {
	case intact && ondisk.IsGapDraft(&first), r.isUnmarkedGap(s, head, end):
		if err := r.completeGap(s, end); err != nil {
			return err
		}
	case !intact, !first.Lost() && !wasGap:
		return nil
	}
	return r.describeFile(s, end, wasGap)
}

// isUnmarkedGap recognizes what the repairs of earlier releases wrote: a bare header, or empty appends like those of compaction.
// Those prove a gap only in a file that has shrunk, or on a single broker, which copies no leader.
func (r *shardRecovery) isUnmarkedGap(s *segment, head []byte, end int64) bool {
	sh := r.shard
	size := r.sizes[s.number]
	want := ondisk.AppendGap(segmentHeaderOf(sh.id, new(s.meta())), sh.identity, s.epoch, s.base, end)
	if s.compressed || !bytes.HasPrefix(want, head) {
		return false
	}

	whole := size == int64(len(want))
	if size < s.published.Load() {
		return whole || size == ondisk.SegmentHeaderSize
	}
	single := !sh.store.evidence.Member()
	return whole && single && !s.compacted && r.known.Checkpoint == nil
}

// completeGap durably replaces the draft of a gap segment by a file of transaction markers and empty appends, up to the offset end.
func (r *shardRecovery) completeGap(s *segment, end int64) error {
	sh := r.shard
	outcomes, err := r.outcomesIn(s, end)
	if err != nil {
		return err
	}

	// The derived state lacks some offsets, so the replayer must compare it with the log that now has these markers.
	if sh.replayMark.Spans() != nil {
		sh.replayMark.Doubt()
	}

	epochAt := func(offset int64) int32 { return max(s.epoch, sh.epochsLocked().At(offset)) }
	loss := ondisk.Loss{Base: s.base, End: end, EpochAt: epochAt, Outcomes: outcomes}
	content := loss.Append(segmentHeaderOf(sh.id, new(s.meta())), sh.identity)
	r.sizes[s.number] = int64(len(content))
	return ondisk.ReplaceFile(sh.store.fs, s.path, content, true /* durable */)
}

// describeFile takes the size and timestamps of a gap, or of what was one, from its file. It updates the segment in the index store and
// deletes its index entries. It changes nothing for a damaged gap, or for a segment that neither is nor was a gap.
func (r *shardRecovery) describeFile(s *segment, end int64, wasGap bool) error {
	sh := r.shard
	m := s.meta()
	m.End = end
	m.Sealed = s.recorded.Load()
	m.MaxTimestamp, m.MaxTimestampBase = model.LostTimestamp, -1

	var damaged, hasRecords bool
	err := r.visitFile(s, end, func(e *ondisk.Extent, _ []byte) {
		m.Bytes = e.To
		damaged = damaged || e.Err != nil
		hasRecords = hasRecords || e.Header.RecordCount > 0
		if e.HasHeader() && e.Header.MaxTimestamp > m.MaxTimestamp {
			m.MaxTimestamp, m.MaxTimestampBase = e.Header.MaxTimestamp, e.Base
		}
	})
	if err != nil {
		return err
	}

	isGap := m.MaxTimestamp == model.LostTimestamp
	switch {
	case isGap && damaged, !isGap && !wasGap:
		return nil
	case isGap:
		s.gap = !hasRecords
		sh.gapsEnd.Store(end)
		sh.store.log.Warn("records are lost: consumers skip their offsets", "topic", sh.topicName, "partition", sh.id.Partition,
			"segment", s.path, "offset", s.base, "next_good_offset", end)
	}
	s.restore(&m)
	s.sealed.Store(m.Sealed)
	r.replaced = append(r.replaced, s)

	if !isGap { // The backup may end transactions in another way than the gap did, so the state is compared with the log.
		sh.replayMark.Doubt()
	}
	return r.record(edit{added: s}, false /* sync */) // The next start would find the same.
}

// visitFile visits the extents of a segment's file below an offset, before recovery has found the segment's size.
func (r *shardRecovery) visitFile(s *segment, end int64, visit func(e *ondisk.Extent, stored []byte)) error {
	return r.withFile(s, func(file io.ReaderAt) error {
		scan := ondisk.Scanner{
			File:     file,
			Identity: r.shard.identity,
			Position: ondisk.SegmentHeaderSize,
			Size:     r.sizes[s.number],
			Next:     s.base,
			End:      end,
		}
		for scan.More() && scan.Next < end {
			e, stored, err := scan.Step()
			if err := cmp.Or(err, r.ctx.Err()); err != nil {
				return err
			}
			visit(&e, stored)
		}
		return nil
	})
}

// withFile is segment.withFile without the cache of open files, which would keep a file that is about to be replaced.
func (r *shardRecovery) withFile(s *segment, read func(io.ReaderAt) error) error {
	file, err := s.format().Open(r.shard.store.fs, s.path)
	if err != nil {
		return read(unopened{err})
	}
	return errors.Join(read(file), file.Close())
}

// wasReplaced reports whether a segment's file may be another one than that in which a checkpoint was taken.
func (r *shardRecovery) wasReplaced(s *segment) bool { return slices.Contains(r.replaced, s) }
