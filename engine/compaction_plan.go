package engine

import (
	"fmt"
	"slices"

	"millrace/engine/ondisk"
	"millrace/engine/producers"
	"millrace/engine/rewrite"
)

// compactionPlan describes the input of one compaction of a shard.
type compactionPlan struct {
	shard       *Shard
	segments    []*segment // the sealed segments that may be compacted, beginning at the log start
	from        int64      // the first dirty offset: records from here on have never been compacted
	ratio       float64    // the dirty ratio: the fraction of bytes in segments that end above from
	now         int64      // milliseconds
	bound       int64      // tombstones and markers at or above this offset are kept
	lastStable  int64      // the append that ends here keeps a record
	truncations int64      // the shard's truncation count at planning time
	moved       bool       // the compaction made progress
}

// planCompaction returns the segments that may be compacted, and whether that is due: by the dirty ratio, by
// max.compaction.lag.ms, because a tombstone has expired, or for wantCompacted.
func (sh *Shard) planCompaction(now int64) (p compactionPlan, due bool) {
	config := sh.config.Load()
	if !config.CleanupCompact || sh.compaction.damaged.Load() || sh.unusable() != nil {
		return p, false
	}
	if slices.ContainsFunc(sh.Damage(), Damage.mayBeIntact) { // A rewrite would discard bytes that may be the only good copy.
		return p, false
	}

	truncations := sh.truncations.Load() // This is read first, so that any later truncation voids the plan.
	start := sh.logStart.Load()
	// Compaction must know the outcome of each transaction, so it also stops where damage may hide a marker.
	lastStable := sh.State().LastStable
	stableEnd := sh.outcomesKnownUntil(start, lastStable)
	lastKept := lastStable - 1 //rule: compaction keeps the last append; off: lastStable
	p = compactionPlan{
		shard:       sh,
		truncations: truncations,
		bound:       min(sh.tombstonesDroppable(), lastKept),
		lastStable:  lastStable,
		from:        max(sh.compaction.upTo.Load(), start),
		now:         now,
	}

	list := sh.list.Load().segments
	sealed := list[:sh.firstYoung(list, p.from, now)]
	var cleanBytes, dirtyBytes int64
	overdue := false
	for _, s := range sealed {
		end := s.next.Load()
		if end <= start {
			continue
		}

		if end > stableEnd {
			break
		}
		dirty := end > p.from
		tooYoung := dirty && config.MinCompactionLag > 0 && now-s.retentionTime() < config.MinCompactionLag.Milliseconds()
		// A rewrite would drop the segment's cut tail: bytes beyond its end that may be the only copy of some records.
		if tooYoung || sh.needsCutTailOf(s) {
			break
		}

		p.segments = append(p.segments, s)
		if !dirty {
			cleanBytes += s.arrivedBytes()
			continue
		}
		dirtyBytes += s.arrivedBytes()
		overdue = overdue || now-s.begun() >= config.MaxCompactionLag.Milliseconds()
	}
	if len(p.segments) == 0 {
		return p, false
	}
	p.ratio = float64(dirtyBytes) / float64(cleanBytes+dirtyBytes)

	if held := sh.compaction.held.Load(); held != 0 && held <= p.bound {
		return p, true // The bound has passed an expired tombstone that the last compaction had to keep.
	}
	horizon := sh.compaction.horizon.Load()
	tombstoneExpired := horizon != 0 && horizon <= now
	urgent := overdue || sh.compaction.wanted.Load() > p.from
	dirtyEnough := dirtyBytes > 0 && (urgent || p.ratio > config.MinCleanableDirtyRatio)
	return p, dirtyEnough || tombstoneExpired
}

// job returns the job that carries out the plan. It also makes the shard forget the aborted transactions that
// earlier compactions have removed.
func (p *compactionPlan) job() (*rewriteJob, error) {
	sh := p.shard
	store := sh.store
	config := sh.config.Load()

	job := sh.newRewrite(p.segments, p.truncations)
	end := p.segments[len(p.segments)-1].next.Load()
	filter := &rewrite.Filter{
		Dirty:           p.from,
		LastStable:      p.lastStable,
		Now:             p.now,
		DeleteRetention: config.DeleteRetention.Milliseconds(),
		SegmentBytes:    config.SegmentBytes,
		MemoryBytes:     store.upkeep.Load().CleanMemoryBytes,
		ReserveBytes:    store.opts.ReserveBytes,
		Last:            sh.lastAppends(end),
	}
	job.Filter = filter

	sh.mu.Lock()
	// Earlier compactions removed these aborted records. Their ranges stayed until now for readers that still held them.
	sh.transactions.Trim(min(p.from, sh.Cleaned()))
	droppable := sh.tombstonesDroppable()
	filter.TombstoneBound = min(p.bound, droppable)
	// A replica that copies the log derives epochs and producers from it, so the job must keep the headers that show them.
	replicated := droppable != Unreplicated || sh.replicatedEnd != Unreplicated
	if replicated {
		for _, e := range sh.epochsLocked().List {
			filter.EpochStarts = append(filter.EpochStarts, e.Start)
		}
	}
	sh.mu.Unlock()

	var err error
	if replicated {
		filter.Recent = sh.recentAppends()
		if err := job.patchLost(); err != nil {
			return nil, err
		}
	}

	filter.Aborted, err = sh.transactions.AllAborted(end)
	return job, err
}

// patchLost lets the job pass the damage that no replica can repair, or the log would grow for good. Other damage must stop it: a
// tombstone that is repaired later would not be applied.
func (j *rewriteJob) patchLost() error {
	for _, d := range j.shard.Damage() {
		i := slices.Index(j.segments, d.segment)
		if i < 0 || d.State != DamageLost || d.mayBeIntact() {
			continue
		}

		placeholders, err := j.shard.Placeholders(d, d.Base, d.End)
		if err != nil {
			return err
		}
		j.Inputs[i].Patches = append(j.Inputs[i].Patches, rewrite.Patch{From: d.From, To: d.To, End: d.End, Appends: placeholders})
	}
	return nil
}

// wantCompacted makes compaction due until it has passed an offset, whatever the dirty ratio. It does not block.
func (sh *Shard) wantCompacted(offset int64) {
	offset = min(offset, sh.logEnd.Load())
	if offset > sh.Cleaned() {
		sh.compaction.wanted.Store(max(offset, sh.compaction.wanted.Load()))
		signal(sh.store.compaction.wake)
	}
}

// lastAppends returns the last append of each producer whose last append ends below the given offset.
func (sh *Shard) lastAppends(below int64) map[int64]rewrite.LastAppend {
	last := make(map[int64]rewrite.LastAppend)
	sh.visitProducers(func(p producers.Recent) {
		if p.LastOffset < below {
			last[p.ID] = rewrite.LastAppend{Epoch: p.Epoch, Sequence: p.LastSequence, Offset: p.LastOffset}
		}
	})
	return last
}

// recentAppends returns the recent appends of the producers that have written more than one.
func (sh *Shard) recentAppends() map[int64]rewrite.RecentAppends {
	recent := make(map[int64]rewrite.RecentAppends)
	sh.visitProducers(func(p producers.Recent) {
		if p.Batches > 1 {
			before := producers.NextSequence(p.FirstSequence, -1)
			recent[p.ID] = rewrite.RecentAppends{From: p.FirstOffset, Epoch: p.Epoch, SequenceBefore: before}
		}
	})
	return recent
}

// noteCleaned stores the progress of compaction. held is the lowest tombstone bound that would release another expired tombstone,
// or 0.
func (j *rewriteJob) noteCleaned(v ondisk.CleanedValue, held int64) error {
	sh := j.shard
	store := sh.store
	store.catalogue.Lock()
	defer store.catalogue.Unlock()
	if j.void(0, 0) { // It needs none of its inputs any more. A truncation is counted under catalogue.
		return errCompactionStopped
	}

	b := store.index.NewBatch()
	saved := v
	if held != 0 {
		saved.Horizon = j.Filter.Now // the first compaction after a start finds the held tombstones again
	}
	b.SetCleaned(sh.id, saved)
	// A log that a start sets aside has no config. Only its progress then says that it is compacted, without which it repairs no other.
	first := sh.compaction.upTo.Load() <= sh.logStart.Load() //rule: a compacted log is known as such after a crash; off: false
	if err := store.index.Commit(b, first /* sync */); err != nil {
		return fmt.Errorf("%w: %w", ErrStorage, err)
	}

	sh.compaction.upTo.Store(v.UpTo)
	sh.compaction.held.Store(held)
	sh.compaction.horizon.Store(v.Horizon)
	return nil
}
