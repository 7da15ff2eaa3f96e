package engine

import (
	"fmt"
	"slices"

	"millrace/engine/ondisk"
	"millrace/engine/setaside"
)

// assessEvidence lowers the shard's evidence to Lost if recovery found less data than had been published. Elections use the evidence to
// keep such a replica from leading. It also schedules clearTraces for the end of the store's recovery.
func (r *shardRecovery) assessEvidence() {
	sh := r.shard
	evidence := sh.store.evidence
	if !evidence.Member() {
		return
	}

	// The signs of loss are invalid bytes, a recent file without a valid header, or no segments in a shard that is known to have had
	// some.
	traces := r.garbled || len(r.headless) > 0 || (len(r.segments) == 0 && evidence.Marked(sh.id))
	traces = traces || r.doubtful //rule: a cut that padding explains is in doubt
	if traces && evidence.Recovering() {
		evidence.AfterRecovery(r.clearTraces)
	}
	if !evidence.Active() { // The missing evidence file already says that every shard may have lost records.
		return
	}

	// A kill can only leave a short last append, which was never published.
	lost := evidence.Killed() && traces
	if c := r.known.Checkpoint; c != nil && sh.next < c.Next {
		// A newer segment that begins below the checkpoint shows a deliberate truncation, which is no loss.
		truncated := sh.active != nil && sh.active.number > c.Segment && sh.active.base < c.Next
		lost = lost || !truncated
	}
	if lost {
		evidence.Lose(sh.id)
	}
}

// markLostDurably durably marks the shard as Lost, before recovery removes the signs of the loss.
func (r *shardRecovery) markLostDurably() {
	r.shard.store.evidence.Lose(r.shard.id)
	r.shard.store.evidence.Save()
}

// emptyAfter reports whether the segments after the i-th are empty, as after a kill between a roll and its write.
func (r *shardRecovery) emptyAfter(i int) bool {
	return !slices.ContainsFunc(r.segments[i+1:], func(s *segment) bool { return r.sizes[s.number] > ondisk.SegmentHeaderSize })
}

// clearTraces removes the signs of loss that assessEvidence relied on, once its verdict is saved. Otherwise the torn tail of one power
// cut would count as damage after every later kill. A failure can only lower the evidence, which is safe. It renames the files without
// a valid header, and rolls a new segment after a torn tail.
func (r *shardRecovery) clearTraces() {
	sh := r.shard
	store := sh.store
	for _, path := range r.headless {
		_ = store.fs.Rename(path, path+setaside.CutSuffix)
	}

	if sh.active == nil {
		store.evidence.Unmark(sh.id)
		return
	}
	if !sh.active.mustRoll {
		return
	}

	// The torn bytes stay in the old segment, whose scan now ends at the base offset of the new one.
	if err := sh.roll(sh.next, store.nowMillis()); err == nil {
		sh.list.enlist(sh.active)
		sh.noteChanged(0)
	}
}

// cutAtLeadingGap empties a replica that lost its first segment before any checkpoint. A standalone broker raises the log
// start instead, but a follower that did so would never fetch those records again. The segments are set aside. If the loss is in doubt,
// they stay, and the shard asks for a new copy of the log instead.
func (r *shardRecovery) cutAtLeadingGap() error {
	sh := r.shard
	evidence := sh.store.evidence
	if !evidence.Member() || len(r.segments) == 0 {
		return nil
	}

	start := max(r.known.LogStart, r.fileStart, 0)
	coversStart := func(s *segment) bool { return s.base <= start }
	if slices.ContainsFunc(r.segments, coversStart) { //rule: a lost first segment is damage; off: true
		return nil
	}

	cause := fmt.Errorf("%w: offsets %d to %d of %s are missing", ErrCorrupt, start, r.segments[0].base-1, sh.dir)
	blind := evidence.IsLost(sh.id)
	// The stored log start may itself be lost, so keep the log until another replica can replace it. A checkpoint means that an
	// earlier start decided the same.
	if blind || r.known.Checkpoint != nil {
		sh.doubtedStart = r.segments[0].base
		sh.MarkUnrepairable(r.segments[0].base+1, cause)
		return nil
	}

	r.cutAt = start
	r.cause = cause
	for _, s := range slices.Backward(r.segments) {
		if err := r.setAside(s); err != nil {
			return err
		}
	}
	r.segments = nil
	return nil
}
