package engine

import (
	"math"

	"millrace/engine/ondisk"
)

// settleCleaned restores the progress of compaction. If the log now ends below that offset, the progress is lowered, because
// those offsets will be reused for records that were never compacted.
func (r *shardRecovery) settleCleaned() error {
	sh := r.shard
	v := r.known.Cleaned
	lower := v.UpTo > sh.next
	v.UpTo = min(v.UpTo, sh.next)
	sh.cleaned.upTo.Store(v.UpTo)
	sh.transactions.Trim(v.UpTo) // their markers may be gone
	sh.cleaned.horizon.Store(v.Horizon)
	if !lower {
		return nil
	}
	b := sh.store.index.NewBatch()
	b.SetCleaned(sh.id, v)
	return sh.store.index.Commit(b, true)
}

// settle initializes the shard from the recovered segments.
func (r *shardRecovery) settle() {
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
			sh.store.lost.Store(true)
		}
	}
	sh.list.reset(r.segments)
	sh.next = next
	sh.logEnd.Store(next)
	sh.resumeReplication(high, 0) // until EnsureShard says whether there are followers
	sh.states.Trim(sh.logStart.Load())
	sh.leaderEpoch.Store(sh.epochsLocked().Latest())
	sh.producers.Expire(sh.store.producerCutoff(), math.MaxInt)
	if r.scanned > 0 || r.cutAt >= 0 || r.known.Checkpoint == nil {
		sh.noteChanged(r.scanned)
	}
}

// settleHighWatermark lowers a checkpointed high watermark that lies above the log end, as after a crash during a truncation.
// Otherwise, after another crash, it would cover uncommitted records that reuse those offsets.
func (r *shardRecovery) settleHighWatermark() error {
	sh, c := r.shard, r.known.Checkpoint
	if c == nil || c.HighWatermark <= sh.next {
		return nil
	}
	lowered := *c
	lowered.HighWatermark = sh.next
	b := sh.store.index.NewBatch()
	if r.resumed {
		b.SetCheckpoint(sh.id, &lowered)
	} else {
		b.DeleteKind(ondisk.KeyCheckpoint, sh.id)
		r.loseNow()
	}
	return sh.store.index.Commit(b, true)
}
