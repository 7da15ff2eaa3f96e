package engine

import (
	"fmt"
	"sync/atomic"
	"time"

	"millrace/engine/indexstore"
	"millrace/engine/iosched"
	"millrace/engine/logstate"
	"millrace/engine/ondisk"
	"millrace/internal/invariant"
)

// A checkpoint is the point in a shard's log from which recovery scans, with the derived state at that point. Invariants:
//
//   - The bytes and index entries below a checkpoint are stored before it is, because recovery does not scan them.
//   - Checkpoints are committed in the order of their capture, so that an older one never replaces a newer one.
//   - A capture is discarded if checkpointState.voided has risen since, because it may name segments that are gone.
//   - A discarded capture of a live shard is given back, so that the next one includes its changes to the derived state.

// checkpointState tracks the changes to a shard since its last checkpoint.
type checkpointState struct {
	bytes  atomic.Int64 // bytes published since the last checkpoint
	queued atomic.Bool  // the shard is in the checkpointer's list of dirty shards
	full   atomic.Bool  // the shard is in the checkpointer's list of those that have reached CheckpointBytes
	voided atomic.Int64 // rises to discard the captures in progress; changed under the store's catalogue lock

	last atomic.Pointer[checkpointReach] // nil before the first checkpoint of this run
}

// checkpointReach says how far a checkpoint has made the log and its derived state durable.
type checkpointReach struct {
	segment     uint64
	committed   int64 // The offset below which the records are durable and committed.
	truncations int64 // A later truncation or reset voids it.
}

// checkpointedUpTo reports whether the last checkpoint lies in a segment or after it, and covers the offsets below end.
func (sh *Shard) checkpointedUpTo(s *segment, end int64) bool {
	last := sh.checkpoint.last.Load()
	if last == nil || last.truncations != sh.truncations.Load() {
		return false
	}
	return last.segment >= s.number && last.committed >= end
}

// noteChanged schedules a checkpoint of the shard and counts bytes toward CheckpointBytes.
func (sh *Shard) noteChanged(bytes int64) {
	total := sh.checkpoint.bytes.Add(bytes)

	if trySet(&sh.checkpoint.queued) {
		sh.store.checkpointer.changed(sh)
	}
	if total >= sh.store.opts.CheckpointBytes && trySet(&sh.checkpoint.full) {
		sh.store.checkpointer.filled(sh)
	}
}

// trySet sets a flag, and reports whether this call changed it. It loads first, which is cheaper than a swap if the flag is set.
func trySet(flag *atomic.Bool) bool { return !flag.Load() && !flag.Swap(true) }

// capturedCheckpoint is a shard's checkpoint before it is committed.
type capturedCheckpoint struct {
	shard       *Shard // nil once the capture is discarded
	voided      int64  // checkpointState.voided at the capture
	truncations int64
	bytes       int64 // checkpointState.bytes at the capture
	value       ondisk.CheckpointValue
	segments    []*segment           // the active segment, and those that the index store does not have as sealed
	metas       []ondisk.SegmentMeta // one for each of segments
	states      []logstate.Checkpoint
	retries     []func() // run by giveBack
}

// capture snapshots the published log end and the state derived up to it. The states then count their changes as saved, so a capture
// that is not committed needs giveBack. ok is false if the shard is deleted or has no segment.
func (sh *Shard) capture() (c capturedCheckpoint, ok bool) {
	sh.mu.Lock()
	defer sh.mu.Unlock()

	list := sh.list.Load()
	active := list.active()
	if active == nil || sh.deleted.Load() {
		return c, false
	}
	sh.checkInvariantsLocked()

	c.shard = sh
	c.voided = sh.checkpoint.voided.Load()
	c.bytes = sh.checkpoint.bytes.Load()
	c.truncations = sh.truncations.Load()
	c.value = ondisk.CheckpointValue{
		Segment:  active.number,
		Position: active.published.Load(),
		// Next is the segment's end, not the log end: if a power cut lost data below the log start, the segment ends below both.
		Next:          active.next.Load(),
		HighWatermark: sh.highWatermark.Load(),
	}

	for _, s := range list.segments {
		if !s.recorded.Load() || s == active {
			c.segments = append(c.segments, s)
			c.metas = append(c.metas, s.meta())
		}
	}
	c.states, c.retries = sh.states.Checkpoint(&c.value)
	return c, true
}

// write adds the checkpoint to a batch.
func (c *capturedCheckpoint) write(b *indexstore.Batch) {
	id := c.shard.id
	b.SetCheckpoint(id, &c.value)
	for i := range c.metas {
		b.SetSegment(id, &c.metas[i])
	}
	writeStates(b, id, c.states)
}

// committed runs the callbacks of the states that asked to be notified of the commit.
func (c *capturedCheckpoint) committed() {
	for _, state := range c.states {
		if state.Committed != nil {
			c.shard.mu.Lock()
			state.Committed()
			c.shard.mu.Unlock()
		}
	}
}

// giveBack undoes a capture that was not committed.
func (c *capturedCheckpoint) giveBack() {
	sh := c.shard
	if sh == nil {
		return
	}
	c.shard = nil

	sh.mu.Lock()
	for _, retry := range c.retries {
		retry()
	}
	sh.mu.Unlock()
	sh.noteChanged(0)
}

// checkpointAll fsyncs the shards' published bytes and then records their recovery points in the index store.
func (k *checkpointer) checkpointAll(shards []*Shard) error {
	for len(shards) > 0 {
		n, err := k.checkpointSome(shards[:min(len(shards), iosched.BatchMax)])
		if err != nil {
			return err
		}
		shards = shards[n:]
	}
	return nil
}

// deletionPatience is how long a deletion lets checkpoints write back one shard after another.
const deletionPatience = 2 * time.Second

// checkpointForDeletion is checkpointAll, but stops writing shards back one by one after deletionPatience. On a saturated disk, each
// busy shard's writeback takes about a second, and the disk would fill up while the deletion waits. Calls must not overlap.
func (k *checkpointer) checkpointForDeletion(shards []*Shard) error {
	k.hurryAt.Store(new(time.Now().Add(deletionPatience)))
	defer k.hurryAt.Store(nil)
	return k.checkpointAll(shards)
}

// hurried reports whether a deletion has waited for its checkpoint for longer than deletionPatience.
func (k *checkpointer) hurried() bool {
	at := k.hurryAt.Load()
	return at != nil && time.Now().After(*at)
}

// packedBytesMax is the size of packed entries from which no further shard joins a commit, since a commit is built in memory.
const packedBytesMax = 1 << 20

// checkpointSome checkpoints the first n shards, and at least one, with one commit.
func (k *checkpointer) checkpointSome(shards []*Shard) (n int, err error) {
	k.checkpoints.Lock()
	defer k.checkpoints.Unlock()

	var taken []capturedCheckpoint
	packedBytes := 0
	for n < len(shards) && packedBytes < packedBytesMax {
		c, ok := shards[n].capture()
		n++
		if !ok {
			continue
		}
		taken = append(taken, c)
		for _, state := range c.states {
			packedBytes += len(state.Packed)
		}
	}
	if len(taken) == 0 {
		return n, nil
	}

	// Recovery scans nothing below a checkpoint, so the index entries there must be stored first.
	k.store.indexer.flush()
	err = k.sync(taken)
	if err == nil {
		err = k.commit(taken)
	}
	if err != nil {
		for i := range taken {
			taken[i].giveBack()
		}
	}
	return n, err
}

// sync fsyncs the captured shards together. Unless a deletion is in a hurry, a shard with many dirty pages is written back first, and
// then fsynced at once, before it dirties more.
func (k *checkpointer) sync(taken []capturedCheckpoint) error {
	var group syncGroup
	for i := range taken {
		sh := taken[i].shard
		drained := k.store.writeback.drain(sh, k.hurried)
		if !drained {
			group.add(sh)
			continue
		}

		alone := syncGroup{shards: []*Shard{sh}}
		if err := alone.sync(k.store); err != nil {
			return err
		}
	}
	return group.sync(k.store)
}

// commit writes the captured checkpoints, skipping shards that were deleted or whose segment list has changed since the
// capture. The latter are queued for another checkpoint. A committed shard also gets its shard.json rewritten if that is stale.
func (k *checkpointer) commit(taken []capturedCheckpoint) error {
	s := k.store
	s.catalogue.Lock()
	defer s.catalogue.Unlock()

	b := s.index.NewBatch()
	for i := range taken {
		c := &taken[i]
		sh := c.shard
		if sh.deleted.Load() {
			c.shard = nil
			continue
		}
		if sh.checkpoint.voided.Load() != c.voided {
			c.giveBack()
			continue
		}
		if invariant.Enabled {
			active := c.segments[len(c.segments)-1]
			invariant.Check(active.synced.Load() >= c.value.Position, "the checkpoint at %d of %s lies beyond its fsync at %d",
				c.value.Position, active.path, active.synced.Load())
		}
		c.write(b)
	}
	if err := s.index.Commit(b, true /* sync */); err != nil {
		return fmt.Errorf("%w: %w", ErrStorage, err)
	}

	for i := range taken {
		c := &taken[i]
		if c.shard == nil {
			continue
		}

		c.shard.checkpoint.bytes.Add(-c.bytes)
		c.shard.checkpoint.last.Store(&checkpointReach{
			segment:     c.value.Segment,
			committed:   min(c.value.Next, c.value.HighWatermark),
			truncations: c.truncations,
		})
		c.committed()
		c.shard.refreshFileLocked()
		for j, seg := range c.segments {
			if c.metas[j].Sealed {
				seg.recorded.Store(true)
			}
		}
		s.metrics.Checkpoints.Add(1)
	}
	return nil
}
