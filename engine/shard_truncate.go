package engine

import (
	"fmt"

	"millrace/engine/indexstore"
	"millrace/engine/logstate"
	"millrace/engine/ondisk"
)

// Truncate removes the append that holds offset and all later ones, and rewinds the derived state. Pending appends finish
// first; new ones get ErrBackpressure meanwhile. At or above the log end it does nothing; below the log start it returns
// ErrOffsetOutOfRange. It blocks.
//
// No file is shortened. In order: the derived state is prepared; a new segment that begins at the cut is made durable,
// which supersedes the tail; the cut is applied in memory; a checkpoint is committed; superseded segments are deleted.
func (sh *Shard) Truncate(offset int64) error {
	if err := sh.unusable(); err != nil {
		return err
	}

	// Watchers are notified after the locks are released.
	list := sh.list.Load()
	defer func() {
		if sh.list.Load() != list {
			sh.notify()
		}
	}()

	sh.maintain.Lock()
	defer sh.maintain.Unlock()
	if err := sh.beginExclusive(); err != nil {
		return err
	}
	defer sh.endExclusive()

	if offset >= sh.logEnd.Load() {
		return nil
	}
	if offset < sh.logStart.Load() {
		return fmt.Errorf("truncate to %d: %w: log start %d", offset, ErrOffsetOutOfRange, sh.logStart.Load())
	}
	if err := sh.store.markUnclean(); err != nil {
		return err
	}
	return sh.truncateTo(offset)
}

// findCut returns the base offset and the position of the append that holds offset, also if its header is damaged. It fails if offset
// lies inside damage whose appends cannot be told apart. If no repair is to be expected there, it also marks the shard as needing a new
// copy of the log.
func (sh *Shard) findCut(s *segment, offset int64) (cut, position int64, err error) {
	cut, position, err = sh.reader.findAppend(new(Span), s, offset)
	if !suggestsDamage(err) {
		return cut, position, err
	}

	// The index and the headers do not lead to the append, so scan for the extent that holds the offset.
	var at ondisk.Extent
	scanErr := sh.scan(offset, func(_ *segment, extent *ondisk.Extent, _ []byte) bool {
		at = *extent
		return extent.End <= offset
	})
	if scanErr != nil {
		return 0, 0, scanErr
	}
	if at.End > offset && (at.HasHeader() || at.Base >= offset) {
		return at.Base, at.From, nil
	}

	// A cut at the start of the damage would remove records that this replica has confirmed, so they must be repaired first.
	d, known := sh.DamageAt(offset)
	if !known || d.State == DamageLost || (d.Unreadable && d.State == DamageStranded) {
		sh.MarkUnrepairable(sh.logEnd.Load(), err)
	}
	return 0, 0, err
}

// scanBelow finds the end offset and the largest timestamp of the appends below a position. Unlike scanHeaders, it continues past damage.
func (s *segment) scanBelow(position int64) (*headerScan, error) {
	below, err := s.scanHeaders(position, nil)
	if !suggestsDamage(err) {
		return below, err
	}

	below = &headerScan{latest: ondisk.NoTimestamp, latestBase: -1, next: s.base}
	err = s.shard.scan(s.base, func(_ *segment, extent *ondisk.Extent, _ []byte) bool {
		below.next = extent.End
		if extent.HasHeader() && extent.Header.MaxTimestamp > below.latest {
			below.latest = extent.Header.MaxTimestamp
			below.latestBase = extent.Base
		}
		return extent.To < position
	})
	return below, err
}

// truncateTo carries out the steps of Truncate for an offset within the log. The caller holds maintain and the exclusive section.
func (sh *Shard) truncateTo(offset int64) error {
	sh.mu.Lock()
	if s := sh.active; s != nil && s.previous == sh.list.Load().active() { // An empty segment that rollIdle could not list has to go too.
		sh.list.enlist(s)
	}
	sh.mu.Unlock()

	list := sh.list.Load()
	i := list.find(offset)
	s := list.segments[i]
	cut, position, err := sh.findCut(s, offset)
	if err != nil {
		return fmt.Errorf("truncate to %d: %w", offset, err)
	}
	below, err := s.scanBelow(position)
	if err != nil {
		return fmt.Errorf("truncate to %d: %w", offset, err)
	}
	if s.compacted {
		// A compacted segment may have a gap between appends. The log then ends with the append below the gap.
		cut = min(cut, below.next)
	}
	// An append that spans the log start is removed whole, but offsets below the log start are never reused.
	cut = max(cut, sh.logStart.Load())

	c := &logCut{Cut: logstate.Cut{End: cut}, segments: list.segments[:i+1], position: position, batch: sh.store.index.NewBatch()}
	cutStatesLocked, err := sh.prepareCut(c)
	if err != nil {
		sh.abandonCut()
		return fmt.Errorf("truncate to %d: %w", offset, err)
	}

	// Once the new segment is durable, it supersedes the tail, also after a crash.
	if err := sh.roll(cut, sh.store.nowMillis()); err != nil {
		sh.abandonCut()
		return fmt.Errorf("truncate to %d: %w", offset, err)
	}
	var group syncGroup
	group.add(sh)
	if err := group.sync(sh.store); err != nil {
		return err // the store has failed permanently
	}

	e := edit{gone: list.segments[i+1:], added: sh.active}
	if position == ondisk.SegmentHeaderSize { // Nothing of s remains.
		e.gone = list.segments[i:]
	}

	// A checkpoint in flight holds changes that the cut's own checkpoint would miss.
	sh.store.checkpointer.checkpoints.Lock()
	sh.store.indexer.flush() // Recovery scans nothing below the cut's checkpoint either.

	// Unlike in apply, the edit is published before its commit, whose checkpoint must describe the log after the cut.
	sh.mu.Lock()
	s.recorded.Store(false)
	s.sealed.Store(true)
	s.next.Store(cut)
	s.published.Store(position)
	s.written.Store(position)
	s.maxTimestamp.Store(below.latest)
	s.maxTimestampBase.Store(below.latestBase)

	sh.next = cut
	cutStatesLocked()
	d := deliverer{store: sh.store}
	defer d.flush()
	sh.cutHighWatermarkLocked(&d, cut)
	sh.logEnd.Store(cut)
	sh.active.previous = nil
	sh.publishEditLocked(e)
	sh.invalidateCaches()
	sh.mu.Unlock()

	sh.reader.cursors.forget(s)
	err = sh.commitCut(c.batch, cut, e)
	sh.store.checkpointer.checkpoints.Unlock()

	if err == nil {
		for _, g := range e.gone {
			sh.cutTails().Forget(g.path) // It continues records that have diverged.
			sh.deleteSegment(g)
		}
	}
	sh.noteChanged(0)
	return err
}

// commitCut records the cut as a checkpoint at the start of the new segment: recovery begins there. The same commit records the
// edit, and lowers the progress of compaction to the cut. Compactions and checkpoints in progress become void.
func (sh *Shard) commitCut(b *indexstore.Batch, cut int64, e edit) error {
	store := sh.store
	store.catalogue.Lock()
	defer store.catalogue.Unlock()

	checkpoint, ok := sh.capture()
	if !ok {
		return ErrShardDeleted
	}
	checkpoint.write(b)

	sh.truncations.Add(1)
	sh.compaction.wanted.Store(min(sh.compaction.wanted.Load(), cut))
	sh.compression.hurryBelow.Store(min(sh.compression.hurryBelow.Load(), cut))
	if sh.compaction.upTo.Load() > cut {
		sh.compaction.upTo.Store(cut)
		b.SetCleaned(sh.id, ondisk.CleanedValue{UpTo: cut, Horizon: sh.compaction.horizon.Load()})
	}

	sh.recordEdit(b, e)
	if err := store.index.Commit(b, true /* sync */); err != nil {
		checkpoint.giveBack()
		return fmt.Errorf("%w: %w", ErrStorage, err)
	}
	checkpoint.committed()
	return nil
}
