package engine

import (
	"errors"
	"math"
	"sync/atomic"
	"time"

	"millrace/engine/ondisk"
	"millrace/engine/rewrite"
	"millrace/engine/rewrite/worker"
)

// Invariants of compaction:
//
//   - Only sealed segments below the last stable offset are compacted, because the outcome of each transaction must be known.
//   - The last append below that offset keeps a record, even an expired tombstone or marker. Kafka never compacts its last append,
//     and kafka-go starts a log over if no record is left before its end.
//   - A checkpoint covers the segments first, because the state that is derived from removed records cannot be rebuilt.
//   - The Purged offset is durable before an expired tombstone is removed, so that a replica that has missed it can be recognized.
//   - The worker only writes new files. The log changes in swapIn, which recovery can resolve after a crash at any point.

// errCompactionStopped ends a rewrite that is void (rewriteJob.void) or no longer wanted.
var errCompactionStopped = errors.New("compaction stopped")

// compactionState records the progress of compaction in a shard.
type compactionState struct {
	upTo    atomic.Int64 // all records below this offset have been compacted
	horizon atomic.Int64 // earliest time (ms) at which a tombstone below upTo may be removed, or 0 if there is none
	held    atomic.Int64 // the lowest tombstone bound that would release another expired tombstone, or 0
	damaged atomic.Bool  // compaction found corrupt data, and skips the shard until that is repaired or lost
	wanted  atomic.Int64 // compaction is due until it has passed this offset; see wantCompacted
}

// compactionScheduler is the goroutine that compacts one shard at a time, the dirtiest first. The stages, in order:
// planCompaction selects sealed segments; recordSealed checkpoints them; a worker rewrites them, throttled by pause;
// swapIn takes each finished file; noteCleaned stores the progress. No lock of the append path is held over I/O.
type compactionScheduler struct {
	store *Store
	stop  chan struct{}
	// reconfigured is signalled when the Upkeep settings change.
	reconfigured chan struct{}
	wake         chan struct{} // see wantCompacted

	clock    ClockWatch
	throttle ioThrottle
	worker   *worker.Worker
}

func newCompactionScheduler(s *Store) *compactionScheduler {
	c := &compactionScheduler{store: s, stop: make(chan struct{}), reconfigured: make(chan struct{}, 1), wake: make(chan struct{}, 1)}
	c.throttle.perSecond = func() int64 { return s.upkeep.Load().CleanBytesPerSecond }
	c.throttle.stop = c.stop
	c.worker = worker.New(&s.workerDir)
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
	defer c.worker.Stop()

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

	p.shard.RaisePurged(min(p.bound, p.segments[len(p.segments)-1].next.Load()))
	if err := p.shard.recordSealed(p.segments, p.shard.Purged()); err != nil {
		return err
	}
	p.shard.beginCompaction()
	job, err := p.job()
	if err != nil {
		return err
	}

	result, err := c.compact(job)
	if err != nil {
		if job.voided() {
			return errCompactionStopped
		}
		end := job.Inputs[len(job.Inputs)-1].Meta.End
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
	if err := job.noteCleaned(ondisk.CleanedValue{UpTo: max(result.End, p.from), Horizon: result.Horizon}, result.Held); err != nil {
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
func (c *compactionScheduler) compact(job *rewriteJob) (*rewrite.Result, error) {
	metrics := c.store.metrics
	return c.worker.Run(&job.Job, func(r *worker.Report) error {
		job.noteReport(r)
		metrics.CleanReadBytes.Add(r.Read)
		metrics.CleanWrittenBytes.Add(r.Written)
		metrics.CleanMapBytes.Store(r.MapBytes)

		switch {
		case r.Result != nil:
			_ = c.throttle.wait(r.Read + r.Written) // delays the next job; this one is complete even if a stop interrupts the wait
			return nil
		case r.Failure != nil:
			return nil
		case r.Output != nil:
			if err := job.swapIn(r.Output); err != nil {
				return err
			}
		}
		return c.pause(job.shard, r.Read+r.Written)
	})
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
	Revision int64 // see Shard.Revision
	End      int64 // compaction has changed nothing from this offset on
	// DirtySince is the time in milliseconds at which the oldest uncompacted record was written, or the current time if there
	// is none. max.compaction.lag.ms is measured from it.
	DirtySince int64
}

// Revision tells the holder of a copy of the log that compaction, repair or cutting down has changed the original since the shard was
// opened. Compression changes no record, and does not count. It does not block.
func (sh *Shard) Revision() int64 { return sh.revision.Load() }

// CompactionProgress returns the shard's compaction progress. It does not block.
func (sh *Shard) CompactionProgress() CompactionProgress {
	cleaned := sh.Cleaned()
	p := CompactionProgress{Revision: sh.Revision(), End: cleaned, DirtySince: sh.store.nowMillis()}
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
