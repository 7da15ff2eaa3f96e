package engine

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"millrace/engine/ondisk"
	"millrace/engine/rewrite"
)

// Invariants of compaction:
//
//   - Only sealed segments below the last stable offset are compacted, because the outcome of each transaction must be known.
//   - The last append below that offset keeps a record, even an expired tombstone or marker. Kafka never compacts its last append,
//     and kafka-go starts a log over if no record is left before its end.
//   - A checkpoint covers the segments first, because the state that is derived from removed records cannot be rebuilt.
//   - A truncation voids a running compaction, because it may remove the records that superseded others.
//   - The Purged offset is durable before an expired tombstone is removed, so that a replica that has missed it can be recognized.
//   - The worker only writes new files. The log changes in swapIn, which recovery can resolve after a crash at any point.

// errCompactionStopped aborts a compaction that has become obsolete: the store is closing, or the shard was dropped, was truncated,
// or lost the segments to retention.
var errCompactionStopped = errors.New("compaction stopped")

// compactionState records the progress of compaction in a shard.
type compactionState struct {
	upTo        atomic.Int64 // all records below this offset have been compacted
	horizon     atomic.Int64 // earliest time (ms) at which a tombstone below upTo may be removed, or 0 if there is none
	held        atomic.Int64 // the lowest tombstone bound that would release another expired tombstone, or 0
	truncations atomic.Int64 // counts truncations, which may move the log end below the compacted range
	damaged     atomic.Bool  // compaction found corrupt data, and skips the shard until that is repaired or lost
	wanted      atomic.Int64 // compaction is due until it has passed this offset; see wantCompacted

	rewrites atomic.Int64 // segments swapped in or repaired since the start
}

// compactionScheduler is the goroutine that compacts one shard at a time, the dirtiest first. The stages, in order:
// planCompaction selects sealed segments; checkpointInput checkpoints them; a worker rewrites them, throttled by pause;
// replace swaps in each finished file; noteCleaned stores the progress. No lock of the append path is held over I/O.
type compactionScheduler struct {
	store *Store
	stop  chan struct{}
	// reconfigured is signalled when the Upkeep settings change.
	reconfigured chan struct{}
	wake         chan struct{} // see wantCompacted

	clock    ClockWatch
	throttle ioThrottle
	worker   worker
}

func newCompactionScheduler(s *Store) *compactionScheduler {
	c := &compactionScheduler{store: s, stop: make(chan struct{}), reconfigured: make(chan struct{}, 1), wake: make(chan struct{}, 1)}
	c.throttle.perSecond = func() int64 { return s.upkeep.Load().CleanBytesPerSecond }
	c.throttle.stop = c.stop
	c.worker.store = s
	return c
}

// run compacts the due shards every CleanInterval and when wantCompacted asks. A CleanInterval of math.MaxInt64 turns compaction off.
func (c *compactionScheduler) run() {
	timer := time.NewTimer(0)
	defer timer.Stop()

	for {
		timer.Reset(max(c.store.upkeep.Load().CleanInterval, time.Millisecond))
		select {
		case <-c.stop:
			return
		case <-c.reconfigured:
		case <-c.wake:
			enabled := c.store.upkeep.Load().CleanInterval != math.MaxInt64
			if enabled {
				c.compactDue(c.store.opts.Now(), time.Now())
			}
		case <-timer.C:
			c.compactDue(c.store.opts.Now(), time.Now())
		}
	}
}

// compactDue compacts the shards that are due. After a jump of the wall clock it does nothing until the clock is trusted
// again, because the clock decides when tombstones are removed. Nor does it run while a retention.hold file exists.
func (c *compactionScheduler) compactDue(wall, mono time.Time) {
	trusted := c.clock.Trusted(wall, mono)
	if !trusted || c.store.retentionHeld() {
		return
	}

	now := c.store.clock.Millis(wall)
	c.rollIdle(now)
	defer c.worker.stop()

	// A shard that fails or makes no progress is skipped for the rest of the round, or it would be picked forever.
	skipped := make(map[*Shard]bool)
	for c.usable() {
		plan := c.pick(now, skipped)
		if plan == nil {
			return
		}
		if err := c.clean(plan); err != nil {
			skipped[plan.shard] = true
			c.reportFailure(plan.shard, err)
		} else if !plan.moved {
			skipped[plan.shard] = true
		}
	}
}

// usable reports whether compaction may continue.
func (c *compactionScheduler) usable() bool {
	return !c.store.closing.Load() && c.store.Failed() == nil
}

// rollIdle seals active segments that are older than max.compaction.lag.ms and receive no append that would roll them, and
// those that wantCompacted needs.
func (c *compactionScheduler) rollIdle(now int64) {
	for _, sh := range c.store.all() {
		config := sh.config.Load()
		if !config.CleanupCompact || sh.unusable() != nil || !c.usable() {
			continue
		}

		active := sh.list.Load().active()
		if active == nil || active.empty() {
			continue
		}
		overdue := now-active.begun() >= config.MaxCompactionLag.Milliseconds()
		if overdue || active.base < sh.compaction.wanted.Load() {
			sh.rollAndWait()
		}
	}
}

// pick returns the plan of the dirtiest shard that is due and not skipped, or nil if there is none.
func (c *compactionScheduler) pick(now int64, skipped map[*Shard]bool) *compactionPlan {
	var best *compactionPlan
	dirtiest := 0.0
	for _, sh := range c.store.all() {
		if skipped[sh] {
			continue
		}
		plan, due := sh.planCompaction(now)
		dirtiest = max(dirtiest, plan.ratio)
		if due && (best == nil || plan.ratio > best.ratio) {
			best = &plan
		}
	}

	c.store.metrics.DirtiestPermille.Store(int64(dirtiest * 1000))
	return best
}

// reportFailure logs and counts a failed compaction, unless it was stopped on purpose.
func (c *compactionScheduler) reportFailure(sh *Shard, err error) {
	if errors.Is(err, errCompactionStopped) || c.store.closing.Load() {
		return
	}
	c.store.metrics.CleanErrors.Add(1)
	c.store.log.Error("compaction failed", "shard", sh.id.String(), "topic", sh.topic(), "again",
		!sh.compaction.damaged.Load(), "err", err)
}

// clean compacts a shard as planned. If the worker meets corrupt or unreadable bytes, the offsets are queued for the damageLocator, and
// corruption also suspends the shard's compaction.
func (c *compactionScheduler) clean(p *compactionPlan) error {
	start := time.Now()
	metrics := c.store.metrics
	readBefore := metrics.CleanReadBytes.Load()
	writtenBefore := metrics.CleanWrittenBytes.Load()
	removedBefore := metrics.CleanedRecords.Load()
	defer metrics.CleanMapBytes.Store(0)
	defer p.shard.pauseCompression()() // Each of its swaps would void the job.

	if err := c.checkpointInput(p); err != nil {
		return err
	}
	p.shard.beginCompaction()
	job, err := p.job()
	if err != nil {
		return err
	}

	result, err := c.compact(p, job)
	if err != nil {
		if !p.stillValid(job) {
			return errCompactionStopped // for example, its input files were deleted
		}
		end := job.Segments[len(job.Segments)-1].Meta.End
		if errors.Is(err, ErrCorrupt) {
			p.shard.suspendCompaction(end)
		} else if errors.Is(err, ondisk.ErrUnreadable) {
			p.shard.suspectRange(0, end)
		}
		return err
	}

	if result.Full {
		metrics.CleanMapFull.Add(1)
	}
	p.moved = result.End > p.from || result.Horizon != p.shard.compaction.horizon.Load()
	if err := p.noteCleaned(ondisk.CleanedValue{UpTo: max(result.End, p.from), Horizon: result.Horizon}, result.Held); err != nil {
		return err
	}

	metrics.Cleanings.Add(1)
	metrics.CleanNanos.Add(int64(time.Since(start)))
	c.store.log.Info("shard compacted", "shard", p.shard.id.String(), "topic", p.shard.topic(),
		"from_offset", p.from, "end_offset", result.End, "keys", result.Keys,
		"records_removed", metrics.CleanedRecords.Load()-removedBefore,
		"read_bytes", metrics.CleanReadBytes.Load()-readBefore,
		"written_bytes", metrics.CleanWrittenBytes.Load()-writtenBefore,
		"took_ms", time.Since(start).Milliseconds())
	return nil
}

// compact hands a job to the worker and swaps in each segment that the worker finishes.
func (c *compactionScheduler) compact(p *compactionPlan, job *rewrite.Job) (*rewrite.Result, error) {
	metrics := c.store.metrics
	return c.worker.run(job, func(r *rewrite.Report) error {
		metrics.CleanReadBytes.Add(r.Read)
		metrics.CleanWrittenBytes.Add(r.Written)
		metrics.CleanMapBytes.Store(r.MapBytes)

		switch {
		case r.Result != nil:
			_ = c.throttle.wait(r.Read + r.Written) // delays the next job; this one is complete even if a stop interrupts the wait
			return nil
		case r.Failure != nil:
			return nil
		case r.Segment != nil:
			if err := c.replace(p, job, r.Segment); err != nil {
				return err
			}
			p.replaced = r.Segment.First + r.Segment.Count
		}
		return c.pause(p.shard, r.Read+r.Written)
	})
}

// checkpointInput checkpoints the shard, if necessary, so that the index store lists all segments of the plan as sealed and holds the
// offset up to which tombstones may be removed. It first raises that offset, Purged, as far as the plan allows.
func (c *compactionScheduler) checkpointInput(p *compactionPlan) error {
	p.shard.RaisePurged(min(p.bound, p.segments[len(p.segments)-1].next.Load()))
	purged := p.shard.Purged()

	// A checkpoint can be discarded without an error, so the second pass checks what the first has stored.
	for range 2 {
		unrecorded := slices.ContainsFunc(p.segments, func(s *segment) bool { return !s.recorded.Load() })
		if !unrecorded && p.shard.purged.Saved() >= purged {
			return nil
		}
		if err := c.store.checkpointer.checkpointAll([]*Shard{p.shard}); err != nil {
			return err
		}
	}
	return fmt.Errorf("%w: a segment is not recorded in the index store yet", errCompactionStopped)
}

// pause throttles compaction. It returns errCompactionStopped if the compaction is no longer wanted.
func (c *compactionScheduler) pause(sh *Shard, bytes int64) error {
	if !c.usable() || sh.deleted.Load() || !sh.config.Load().CleanupCompact {
		return errCompactionStopped
	}
	c.store.GiveWay(bytes)
	return c.throttle.wait(bytes)
}

// CompactionProgress tells the holder of a copy of the log how far compaction has changed the original.
type CompactionProgress struct {
	Rewrites int64 // see Shard.Rewrites
	End      int64 // compaction has changed nothing from this offset on
	// DirtySince is the time in milliseconds at which the oldest uncompacted record was written, or the current time if there
	// is none. max.compaction.lag.ms is measured from it.
	DirtySince int64
}

// Rewrites counts the segments that compaction has swapped in since the shard was opened. It does not block.
func (sh *Shard) Rewrites() int64 { return sh.compaction.rewrites.Load() }

// CompactionProgress returns the shard's compaction progress. It does not block.
func (sh *Shard) CompactionProgress() CompactionProgress {
	cleaned := sh.Cleaned()
	p := CompactionProgress{Rewrites: sh.Rewrites(), End: cleaned, DirtySince: sh.store.nowMillis()}
	for _, s := range sh.list.Load().segments {
		if s.compacted { // the header shows it even if a power cut lost the stored progress
			p.End = max(p.End, s.next.Load())
		}
		if s.next.Load() > cleaned {
			p.DirtySince = min(p.DirtySince, s.begun())
		}
	}
	return p
}
