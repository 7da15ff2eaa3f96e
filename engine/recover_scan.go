package engine

import (
	"errors"
	"fmt"
	"math"

	"millrace/engine/logstate"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/internal/invariant"
)

// scan verifies what was written after the checkpoint, or the whole log if there is none, and cuts the log at the first
// incomplete append. After a clean stop it verifies nothing if the last file's size matches the checkpoint. Damage in a sealed segment
// that is known to have been durable does not cut the log, and is left to a repair.
func (r *shardRecovery) scan() error {
	sh := r.shard
	first, position, next, resumed := r.begin()
	r.resumed = resumed
	if err := r.rewindStates(first, position, next, resumed); err != nil {
		return err
	}

	if first == len(r.segments) {
		return nil
	}
	if sh.store.clean && r.trusted(first, position) {
		r.activate(r.segments[first], position, next)
		return nil
	}

	for i := first; i < len(r.segments); i++ {
		s := r.segments[i]
		if i > first {
			position, next = ondisk.SegmentHeaderSize, s.base
		}
		last := i == len(r.segments)-1
		limit := int64(math.MaxInt64)
		if !last {
			limit = r.segments[i+1].base
		}

		durable := !last && (r.longDurable(i) || r.emptied(s) || r.chunksReach(s, limit))
		scan, err := r.scanOne(s, position, next, limit, durable)
		if err != nil {
			return err
		}
		if scan.position > position || (!last && scan.next < limit) {
			s.lastWritten.Store(max(s.lastWritten.Load(), r.writtenBy(i))) //rule: recovery dates a segment late
		}

		if last {
			return r.endAt(s, scan)
		}
		if scan.next < limit && limit > sh.logStart.Load() {
			if !durable {
				return r.cutInSealed(i, scan)
			}
			if err := r.scanPastDamage(s, scan); err != nil {
				return err
			}
		}
	}
	return nil
}

// writtenBy returns the latest time at which segment i can have been appended to. Only a checkpoint has the exact time, and an
// earlier one would let retention delete records without a timestamp too soon.
func (r *shardRecovery) writtenBy(i int) int64 {
	if i+1 < len(r.segments) {
		return r.segments[i+1].created
	}
	return r.shard.store.nowMillis()
}

// begin finds where to scan from: the checkpoint, or the first segment that is not below the log start.
// It returns the index of that segment, the position and the offset in it, and whether the checkpoint covers the log before them.
func (r *shardRecovery) begin() (first int, position, next int64, resumed bool) {
	sh := r.shard
	if c := r.known.Checkpoint; c != nil {
		first = -1
		for i, s := range r.segments {
			if s.number <= c.Segment {
				first = i
			}
		}
		if r.replacesEmpty(first+1, c) { //rule: a checkpoint outlives its empty segment; off: false
			return first + 1, c.Position, c.Next, true
		}
		if first >= 0 {
			s := r.segments[first]
			position, next = c.Position, c.Next
			if s.number != c.Segment || !r.fits(first, c) {
				// Either a crash kept a truncation from being recorded, or the file lost its tail.
				sh.store.log.Warn("segment does not reach its checkpoint: it is scanned whole", "segment", s.path,
					"bytes", r.sizes[s.number], "checkpoint_segment", c.Segment, "checkpoint_position", c.Position)
				position, next = ondisk.SegmentHeaderSize, s.base
			}
			return first, position, next, true
		}
		sh.store.log.Warn("checkpoint does not fit the files: the whole log is scanned", "shard", sh.id.String(),
			"segment", c.Segment, "position", c.Position)
	}

	for i := range r.segments {
		if i+1 < len(r.segments) && r.segments[i+1].base <= sh.logStart.Load() {
			continue
		}
		return i, ondisk.SegmentHeaderSize, r.segments[i].base, false
	}
	return len(r.segments), 0, 0, false
}

// replacesEmpty reports whether the checkpoint was taken in an empty segment, and segment i has taken the place of that. A follower's
// chunks do so after an early roll.
func (r *shardRecovery) replacesEmpty(i int, c *ondisk.CheckpointValue) bool {
	removed := i == 0 || r.segments[i-1].number < c.Segment
	return removed && c.Position == ondisk.SegmentHeaderSize && i < len(r.segments) && r.segments[i].base == c.Next
}

// fits reports whether the checkpoint lies within the current bounds of segment i.
func (r *shardRecovery) fits(i int, c *ondisk.CheckpointValue) bool {
	s := r.segments[i]
	if c.Next < s.base || r.sizes[s.number] < c.Position || r.wasReplaced(s) {
		return false
	}
	return i+1 == len(r.segments) || c.Next <= r.segments[i+1].base
}

// trusted reports whether the file's size matches the checkpoint of a clean stop, apart from padding.
func (r *shardRecovery) trusted(first int, position int64) bool {
	if r.known.Checkpoint == nil || first != len(r.segments)-1 {
		return false
	}

	s := r.segments[first]
	if size := r.sizes[s.number]; !ondisk.MayBePadding(position, size) {
		return size == position
	}
	junk, err := r.shard.store.handles.hasJunkAfter(s, position)
	return err == nil && !junk
}

// activate sets the segment's end to the checkpoint's, without scanning it.
func (r *shardRecovery) activate(s *segment, position, next int64) {
	s.published.Store(position)
	s.written.Store(position)
	s.synced.Store(position)
	s.tail = position
	s.writtenNext = next
	s.next.Store(next)
}

// scanOne scans a segment from a position up to the offset limit, rebuilds that part of its index, and queues it for an fsync.
// Unreadable bytes are an error, unless the segment is known to be durable, in which case the log continues after them.
func (r *shardRecovery) scanOne(s *segment, position, next, limit int64, durable bool) (*appendScan, error) {
	sh := r.shard
	if position == ondisk.SegmentHeaderSize {
		s.index.Reset(true /* complete */)
		s.maxTimestamp.Store(ondisk.NoTimestamp)
		s.maxTimestampBase.Store(-1)
	} else {
		s.index.Reset(false /* complete */)
	}

	// Index entries after the checkpoint may point to bytes that were lost.
	b := sh.store.index.NewBatch()
	b.DeleteIndex(s.id(), next)
	if err := sh.store.index.Commit(b, false /* sync */); err != nil {
		return nil, err
	}

	// The unsynced bytes are from the previous run, so the file need not stay open until their fsync.
	s.inherited.Store(true)
	scan, err := sh.scanSegment(r.ctx, s, position, next, limit, math.MinInt32 /* epoch */)
	if err == nil && scan.unreadable && (!durable || isNewer(scan.bad)) {
		// Do not end the log here: a later start, another disk or a newer version may be able to read the rest.
		err = fmt.Errorf("read segment %s at %d: %w: %w", s.path, scan.position, ErrStorage, scan.bad)
	}
	if err != nil {
		return nil, err
	}

	// After a failed fsync, cached pages may count as clean without being on the disk. Writing them again makes them dirty.
	if sh.store.syncFailedBefore {
		if position == ondisk.SegmentHeaderSize {
			position = 0 // the segment header must be rewritten too
		}
		if err := sh.store.handles.writeAgain(s, position, scan.position); err != nil {
			return nil, err
		}
	}

	r.scanned += scan.position - position
	if r.wasReplaced(s) && s.maxTimestamp.Load() == model.LostTimestamp {
		s.maxTimestampBase.Store(-1) // adoptGap recognizes a gap by this at the next start.
	}
	sh.noteUnsynced(s)
	sh.unflushed = math.MaxInt64 / 2 // the number of unsynced records is unknown
	return scan, nil
}

// endAt ends the log in its last segment. If anything but zeros follows the last valid append, the next append rolls a new
// segment rather than overwrite the unknown bytes.
func (r *shardRecovery) endAt(s *segment, scan *appendScan) error {
	invariant.Check(!scan.unreadable, "a read error ends the log in %s", s.path)
	if scan.bad == nil {
		return nil
	}

	junk, err := r.shard.store.handles.hasJunkAfter(s, scan.position)
	if err != nil {
		return err
	}
	if junk {
		r.cutAt = scan.next
		r.cause = scan.bad
		r.garbled = r.garbled || !errors.Is(scan.bad, model.ErrShort)
		r.doubtful = scan.padded
		s.mustRoll = true
	}
	return nil
}

// cutInSealed ends the log in segment i, which is not the last. Its tail was lost, and a log cannot continue after a gap, so the
// later segments are set aside.
func (r *shardRecovery) cutInSealed(i int, scan *appendScan) error {
	invariant.Check(!scan.unreadable, "a read error cuts the log in %s", r.segments[i].path)
	r.cutAt = scan.next
	r.cause = scan.bad
	r.doubtful = scan.padded
	if scan.bad != nil && !errors.Is(scan.bad, model.ErrShort) {
		r.garbled = true
	}
	if r.cause == nil {
		r.cause = fmt.Errorf("offsets %d to %d are missing", scan.next, r.segments[i+1].base-1)
	}

	// A kill leaves the page cache intact, so a gap before later records is a real loss. It is recorded before its signs are set aside.
	if r.shard.store.evidence.Killed() && !r.emptyAfter(i) {
		r.markLostDurably()
	}

	for _, s := range r.segments[i+1:] {
		if err := r.setAside(s); err != nil {
			return err
		}
	}
	r.segments = r.segments[:i+1]
	r.segments[i].mustRoll = true
	return nil
}

// rewindStates rewinds the loaded state to the point where recovery begins its scan. resumed says that the checkpoint covers
// the log below that point. If it does not, the state is discarded, also in the index store.
func (r *shardRecovery) rewindStates(first int, position, next int64, resumed bool) error {
	if onlyInherited(r.known) {
		return nil // Inherited states describe offsets below the log start, so the scan continues them.
	}
	if !resumed {
		return r.forgetStates()
	}

	c := &logCut{Cut: logstate.Cut{End: next, Recovering: true}, segments: r.segments[:first+1], position: position}
	apply, err := r.shard.prepareCut(c)
	if err == nil {
		apply()
	}
	return err
}

// forgetStates discards the derived state before a full scan. Checkpoints are incremental, so entries left in the index
// store would come back at the next start. The old checkpoint is deleted too.
func (r *shardRecovery) forgetStates() error {
	sh := r.shard
	index := sh.store.index
	sh.resetStates()
	if len(r.known.States) == 0 {
		return nil
	}

	b := index.NewBatch()
	for _, kind := range append(stateKeys(), ondisk.KeyArchive, ondisk.KeyCheckpoint) {
		b.DeleteKind(kind, sh.id)
	}
	return index.Commit(b, false /* sync */)
}
