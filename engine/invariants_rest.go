//go:build invariants

package engine

import (
	"errors"
	"fmt"
	"slices"

	"millrace/engine/ondisk"
)

// The simulation calls these methods on every object that an idle broker can reach (sim/heap). Nothing else runs meanwhile.

// CheckAtRest reports what a shard without appends in progress has left unfinished or inconsistent.
func (sh *Shard) CheckAtRest() error {
	switch {
	case sh.successor.Load() != nil || sh.quarantine.Load() != nil:
		return nil
	case sh.deleted.Load():
		return fmt.Errorf("shard %s is deleted, and stays in memory", sh.id)
	}

	err := errors.Join(sh.checkIdle(), sh.checkOffsets(), sh.checkMarks(), sh.checkSegments(), sh.checkActive(), sh.checkEpochs(),
		sh.checkCursors(), sh.producers.CheckLinks(), sh.producers.CheckStates(sh.next), sh.transactions.CheckOrder())
	if err != nil {
		return fmt.Errorf("shard %s: %w", sh.id, err)
	}
	return nil
}

func (sh *Shard) checkIdle() error {
	switch {
	case sh.gather != nil || len(sh.pending) > 0 || sh.queued || sh.syncing != 0 || sh.next != sh.logEnd.Load():
		return errors.New("a write is unfinished")
	case sh.committing != 0 || (len(sh.holds) > 0 && sh.store.Failed() == nil):
		return errors.New("the high watermark waits for an fsync")
	case sh.exclusive || sh.occupied.Load() != 0:
		return errors.New("it keeps appends out")
	case sh.following.Load() && sh.observer.Load() != nil:
		return errors.New("it follows, and still tells replication of each append")
	}
	return nil
}

// checkMarks looks for offsets that a truncation or a failed write should have lowered.
func (sh *Shard) checkMarks() error {
	end, high := sh.logEnd.Load(), sh.highWatermark.Load()
	for name, offset := range map[string]int64{
		"start of the epoch":       sh.epochStart.Load(),
		"end of compaction":        sh.compaction.upTo.Load(),
		"end wanted of compaction": sh.compaction.wanted.Load(),
	} {
		if offset > end {
			return fmt.Errorf("the %s is %d, and the log end %d", name, offset, end)
		}
	}

	if high < min(sh.replicatedEnd, sh.heldAtLocked(), end) || (sh.following.Load() && sh.replicatedEnd > end) {
		return fmt.Errorf("the high watermark is %d, the replicated end %d and the log end %d", high, sh.replicatedEnd, end)
	}
	return nil
}

// checkActive reports an active segment whose write state is wrong for an idle shard. It may be missing from the list of segments only
// while it is empty and directly follows the last one there.
func (sh *Shard) checkActive() error {
	s := sh.active
	last := sh.list.Load().active()
	switch {
	case s == nil:
		return nil
	case s != last && (s.previous != last || !s.empty()):
		return fmt.Errorf("%s takes the appends, and is not the end of the log", s.path)
	case s.tail != s.written.Load():
		return fmt.Errorf("%s ends at %d, and its next append goes to %d", s.path, s.written.Load(), s.tail)
	case s.staleEnd != 0 && s.staleEnd <= s.tail:
		return fmt.Errorf("%s still masks a failed write that is overwritten", s.path)
	}
	return nil
}

func (sh *Shard) checkCursors() error {
	for _, c := range sh.reader.cursors.slots {
		if s := c.segment; s != nil && c.entry.Position > s.published.Load() {
			return fmt.Errorf("a cursor is beyond the end of %s", s.path)
		}
	}
	return nil
}

// CheckAtRest reports a segment that contradicts itself, or should have been forgotten.
func (s *segment) CheckAtRest() error {
	switch sh := s.shard; {
	case sh.successor.Load() != nil || sh.quarantine.Load() != nil:
		return nil
	case s.removed.Load() || (!s.empty() && !slices.Contains(sh.list.Load().segments, s)):
		return fmt.Errorf("%s has left the log, and stays in memory", s.path)
	case s.syncs != 0 || s.syncers != 0:
		return fmt.Errorf("%s counts %d fsyncs and %d waits for them", s.path, s.syncs, s.syncers)
	case s.written.Load() != s.published.Load():
		return fmt.Errorf("%s is written up to %d, and published up to %d", s.path, s.written.Load(), s.published.Load())
	case s.unsynced && !s.inherited.Load() && !s.dirty():
		return fmt.Errorf("%s is durable, and waits for another fsync", s.path)
	case s.unsynced && !s.inherited.Load() && s.unsyncedOrder.Load() == 0:
		return fmt.Errorf("%s has no place in the order of fsyncs", s.path)
	case s.maxTimestamp.Load() != ondisk.NoTimestamp && s.maxTimestampBase.Load() >= s.next.Load():
		return fmt.Errorf("%s ends before its latest record", s.path)
	case !s.compacted && !s.empty() && s.base >= sh.logStart.Load() && s.epoch > sh.epochsLocked().At(s.base):
		return fmt.Errorf("%s begins in epoch %d, which is newer than its first record", s.path, s.epoch)
	}
	return nil
}

// CheckAtRest reports a writer that has work left, or counts a stalled goroutine.
func (w *writer) CheckAtRest() error {
	if w.busy.Load() || w.writing || w.head < len(w.queue) || w.watched != 0 || w.store.stalledWriters.Load() != 0 {
		return fmt.Errorf("a writer is not idle, and %d are counted as stalled", w.store.stalledWriters.Load())
	}
	return nil
}

// CheckAtRest reports results that were collected and not delivered.
func (d *deliverer) CheckAtRest() error {
	if len(d.done)+len(d.moved)+len(d.observers)+len(d.stored)+len(d.touched) > 0 {
		return errors.New("results were not delivered")
	}
	return nil
}

// CheckAtRest reports a lease that was not ended.
func (sp *Span) CheckAtRest() error {
	if sp.handle != nil || sp.walk.mapping != nil {
		return errors.New("it holds a file or its mapping")
	}
	return nil
}
