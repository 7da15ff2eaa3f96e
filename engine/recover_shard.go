package engine

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"math"
	"slices"

	"millrace/diskio"
	"millrace/engine/indexstore"
	"millrace/engine/inventory"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/setaside"
	"millrace/internal/invariant"
)

// recoverShard recovers one shard. A problem with the shard's own files quarantines the shard but does not fail the start, and
// a shortage of host resources is waited out. An error means that the start must be aborted.
func (s *Store) recoverShard(ctx context.Context, id model.ShardID, k *indexstore.ShardRecord) (sh *Shard, err error) {
	err = s.index.Fence.Try(func() error {
		if sh != nil {
			sh.producers.Clear() // The failed attempt's states still count against the budget.
		}
		sh, err = s.findLog(ctx, id, k)
		return err
	})
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if err != nil {
		sh.setQuarantine(err)
	}
	return sh, nil
}

// findLog builds a shard from its files. It may be retried after an error for which diskio.Short is true. It returns the shard even
// with an error, so that the caller can quarantine it.
func (s *Store) findLog(ctx context.Context, id model.ShardID, k *indexstore.ShardRecord) (*Shard, error) {
	sh := newShard(s, id)
	sh.dirMade.Store(true)
	sh.movedTo = k.MovedTo
	sh.dirEntrySynced.Store(s.clean)

	r := shardRecovery{ctx: ctx, shard: sh, known: k}
	err := r.run()
	if err != nil { // Nothing else would close these files, and their space would stay in use after their removal.
		for _, seg := range r.segments {
			s.handles.forget(seg)
		}
		s.handles.closeRetired()
	}
	return sh, err
}

// shardRecovery is the state of one shard's recovery.
type shardRecovery struct {
	ctx      context.Context
	shard    *Shard
	known    *indexstore.ShardRecord // what the index store has recorded
	files    *inventory.Inventory
	segments []*segment
	metas    map[uint64]*ondisk.SegmentMeta // recorded segments whose file has not been adopted yet, by number
	sizes    map[uint64]int64               // the log bytes of the files, by segment number
	scanned  int64                          // bytes
	resumed  bool                           // the scan relied on the checkpoint
	// fileStart is the log start offset stored in the shard file.
	fileStart   int64
	fileMissing bool
	cutAt       int64    // offset at which recovery cut the log short of its files' end, or -1
	cause       error    // of the cut
	garbled     bool     // the files have damage that a power cut can cause, but killing the process cannot
	doubtful    bool     // only padding explains the cut, so a kill may have caused it, or a wrong bit in an append that ends in zeros
	headless    []string // files after the checkpoint without a valid header
	torn        []string // files without a valid header, to be set aside once the log is recovered
	aside       []string // files with setaside.CutSuffix

	replaced  []*segment // gaps, and backups that have taken their place
	beforeGap replayedPrefix
}

// run loads what was recorded of the shard, chooses the files that form its log, scans their tail, and initializes the shard.
func (r *shardRecovery) run() error {
	sh := r.shard
	r.cutAt = -1
	if err := r.readFile(); err != nil { // first, so that later messages can name the topic
		return err
	}

	if err := sh.loadStates(r.known); err != nil {
		if !errors.Is(err, ErrCorrupt) {
			return err
		}
		sh.store.log.Error("index store entry is damaged", "shard", sh.id.String(), "err", err)
		r.known.Damaged = true
	}
	if r.known.Damaged {
		if err := r.distrust(); err != nil {
			return err
		}
	}

	err := r.collectSegments()
	if errors.Is(err, inventory.ErrOutdated) {
		sh.store.log.Error("index store does not fit the segment files: the whole log is scanned", "shard", sh.id.String(), "err", err)
		if err := r.distrust(); err != nil {
			return err
		}
		r.segments = nil
		r.aside = nil
		r.headless = nil
		r.torn = nil
		err = r.collectSegments()
	}
	if err != nil {
		return err
	}
	if r.fileMissing { // It was removed, or a power cut has left only the new directory.
		sh.fileStale.Store(true)
	}

	if err := r.cutAtLeadingGap(); err != nil {
		return err
	}
	r.findLogStart()
	if err := r.dropSuperseded(); err != nil {
		return err
	}
	if err := r.adoptGaps(); err != nil {
		return err
	}
	if err := r.scan(); err != nil {
		return err
	}

	for _, path := range r.torn {
		if err := sh.store.fs.Rename(path, path+setaside.CutSuffix); err == nil { // After a failure, the next start tries again.
			r.aside = append(r.aside, path+setaside.CutSuffix)
		}
	}
	r.noteCutTails()
	r.initShard()
	r.assessEvidence()
	if err := errors.Join(r.restoreCleaned(), r.lowerHighWatermark()); err != nil {
		return err
	}

	if invariant.Enabled {
		r.checkResult()
	}
	if r.scanned > 0 || r.cutAt >= 0 {
		r.logResult()
	}
	return nil
}

// record commits an edit of the log that recovery builds. There is nothing to publish before initShard.
func (r *shardRecovery) record(e edit, sync bool) error {
	index := r.shard.store.index
	b := index.NewBatch()
	r.shard.recordEdit(b, e)
	return index.Commit(b, sync)
}

// checkResult checks what readers, and the first append, rely on in a recovered log.
func (r *shardRecovery) checkResult() {
	sh := r.shard
	start, high := sh.logStart.Load(), sh.highWatermark.Load()
	invariant.Check(start <= high && high <= sh.next, "shard %s starts at %d, is committed up to %d and ends at %d",
		sh.id, start, high, sh.next)
	invariant.Check(sh.compaction.upTo.Load() <= sh.next, "shard %s counts offsets beyond its end as compacted", sh.id)

	for i, s := range r.segments {
		invariant.Check(i == 0 || r.segments[i-1].base <= s.base, "%s begins below the segment before it", s.path)
		invariant.Check(!slices.Contains(r.aside, s.path+setaside.CutSuffix), "%s is in the log, and has a file that was set aside", s.path)
	}
	if sh.active != nil {
		invariant.Check(sh.active.mustRoll || sh.active.next.Load() == sh.next, "the next append would leave a gap in %s", sh.active.path)
	}
}

// logResult logs what the scan has found, as a warning if it has cut the log.
func (r *shardRecovery) logResult() {
	sh := r.shard
	fields := []any{"shard", sh.id.String(), "topic", sh.topicName,
		"log_start_offset", sh.logStart.Load(), "log_end_offset", sh.logEnd.Load(), "segments", len(r.segments),
		"scanned_bytes", r.scanned, "cut", r.cutAt >= 0}
	if r.cause != nil {
		fields = append(fields, "cause", r.cause.Error())
	}

	level := perShardLevel(sh.id)
	if r.cutAt >= 0 {
		level = slog.LevelWarn
		if sh.active != nil {
			fields = append(fields, "segment", sh.active.path)
		}
	}
	sh.store.log.Log(r.ctx, level, "shard recovered", fields...)
}

// distrust discards what the index store knows of the shard, so that a full scan rebuilds it. The segment entries are deleted
// at once; otherwise the next start would report as missing any segment that this scan does not find.
func (r *shardRecovery) distrust() error {
	r.markLostDurably()
	if err := r.forgetStates(); err != nil {
		return err
	}
	r.known.Distrust()

	index := r.shard.store.index
	b := index.NewBatch()
	b.DeleteKind(ondisk.KeySegment, r.shard.id)
	b.DeleteKind(ondisk.KeyUnpacking, r.shard.id)
	return index.Commit(b, true /* sync */)
}

// readFile reads the topic's name and the backup copy of the log start from the shard file. It fails only for a shortage of resources.
// A file that is empty or unreadable is marked as stale, so that it is written again.
func (r *shardRecovery) readFile() error {
	sh := r.shard
	content, err := ondisk.ReadShardFile(sh.store.fs, sh.dir, sh.id)
	switch {
	case err == nil:
		sh.topicName = content.Topic
		r.fileStart = content.LogStart
	case errors.Is(err, fs.ErrNotExist):
		r.fileMissing = true
	case diskio.Short(err):
		return err
	case errors.Is(err, ondisk.ErrUnwritten):
		sh.fileStale.Store(true)
	default:
		sh.fileStale.Store(true)
		sh.store.log.Warn("shard file cannot be read", "shard", sh.id.String(), "err", err)
	}
	return nil
}

// findLogStart sets the log start to the highest of the index store's value, the shard file's, and the first segment's base
// offset. A shard file with a lower value is marked as stale, so that it is written again.
func (r *shardRecovery) findLogStart() {
	sh := r.shard
	start := max(r.known.LogStart, r.fileStart, 0)
	if len(r.segments) > 0 {
		// Use the lowest base offset, not the lowest segment number: a later segment with a lower base supersedes earlier ones.
		first := int64(math.MaxInt64)
		for _, s := range r.segments {
			first = min(first, s.base)
		}
		start = max(start, first)
	}

	if r.fileStart < start && !r.fileMissing {
		sh.fileStale.Store(true)
	}
	sh.logStart.Store(start)
}

// restoreCleaned restores the progress of compaction. If the log now ends below that offset, the progress is lowered, because
// those offsets will be reused for records that were never compacted.
func (r *shardRecovery) restoreCleaned() error {
	sh := r.shard
	v := r.known.Cleaned
	lower := v.UpTo > sh.next
	v.UpTo = min(v.UpTo, sh.next)
	sh.compaction.upTo.Store(v.UpTo)
	sh.transactions.Trim(v.UpTo) // their markers may be gone
	sh.compaction.horizon.Store(v.Horizon)
	if !lower {
		return nil
	}

	b := sh.store.index.NewBatch()
	b.SetCleaned(sh.id, v)
	return sh.store.index.Commit(b, true /* sync */)
}

// initShard initializes the shard from the recovered segments. It also expires idle producers, and schedules a checkpoint unless the last
// one still describes the log.
func (r *shardRecovery) initShard() {
	sh := r.shard
	next := sh.logStart.Load()
	for i, s := range r.segments {
		s.sealed.Store(i < len(r.segments)-1)
	}
	if n := len(r.segments); n > 0 {
		sh.active = r.segments[n-1]
		end := sh.active.next.Load()
		if end < next {
			// The log's tail was lost and it now ends below the log start. The next append begins a new segment at the log
			// start.
			sh.active.mustRoll = true
		}
		next = max(next, end)
	}

	high := int64(0)
	if c := r.known.Checkpoint; c != nil {
		high = c.HighWatermark
		if next < c.Next {
			// Durable records are gone, so Store.Clean reports false and the leader epochs get raised.
			sh.store.tailLost.Store(true)
		}
	}

	sh.list.reset(r.segments)
	sh.next = next
	sh.logEnd.Store(next)
	sh.resumeReplication(high, 0 /* replicatedEnd */) // until EnsureShard says whether there are followers

	sh.states.Trim(sh.logStart.Load())
	sh.leaderEpoch.Store(sh.epochsLocked().Latest())
	sh.producers.Expire(sh.store.producerCutoff(), math.MaxInt)
	if r.scanned > 0 || r.cutAt >= 0 || r.known.Checkpoint == nil {
		sh.noteChanged(r.scanned)
	}
}

// lowerHighWatermark lowers a checkpointed high watermark that lies above the log end, as after a crash during a truncation.
// Otherwise, after another crash, it would cover uncommitted records that reuse those offsets. If the scan could not use the
// checkpoint, that is deleted instead, and the replica is marked as having lost records.
func (r *shardRecovery) lowerHighWatermark() error {
	sh := r.shard
	checkpoint := r.known.Checkpoint
	if checkpoint == nil || checkpoint.HighWatermark <= sh.next {
		return nil
	}

	lowered := *checkpoint
	lowered.HighWatermark = sh.next
	b := sh.store.index.NewBatch()
	if r.resumed {
		b.SetCheckpoint(sh.id, &lowered)
	} else {
		b.DeleteKind(ondisk.KeyCheckpoint, sh.id)
		r.markLostDurably()
	}
	return sh.store.index.Commit(b, true /* sync */)
}
