package engine

import (
	"fmt"
	"sync/atomic"
	"time"

	"millrace/engine/indexstore"
	"millrace/engine/iosched"
	"millrace/engine/logstate"
	"millrace/engine/ondisk"
)

// checkpointState tracks the changes to a shard since its last checkpoint.
type checkpointState struct {
	bytes   atomic.Int64 // bytes published since the last checkpoint
	queued  atomic.Bool  // the shard is in the checkpointer's list of dirty shards
	full    atomic.Bool  // and in that of full ones
	version atomic.Int64 // version of the segment list; changed under the store's catalogue lock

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
	return last != nil && last.truncations == sh.compaction.truncations.Load() && last.segment >= s.number && last.committed >= end
}

// noteChanged schedules a checkpoint of the shard and counts bytes toward CheckpointBytes.
func (sh *Shard) noteChanged(bytes int64) {
	total := sh.checkpoint.bytes.Add(bytes)
	if !sh.checkpoint.queued.Load() && !sh.checkpoint.queued.Swap(true) {
		sh.store.checkpointer.changed(sh)
	}
	if total >= sh.store.opts.CheckpointBytes && !sh.checkpoint.full.Load() && !sh.checkpoint.full.Swap(true) {
		sh.store.checkpointer.filled(sh)
	}
}

// capturedCheckpoint is a shard's checkpoint before it is committed.
type capturedCheckpoint struct {
	shard    *Shard
	version  int64
	cuts     int64
	bytes    int64
	value    ondisk.CheckpointValue
	segments []ondisk.SegmentMeta
	of       []*segment
	states   []logstate.Checkpoint
	retries  []func()
}

// capture snapshots the published log end and the state derived up to it. ok is false if the shard has no segment.
func (sh *Shard) capture() (c capturedCheckpoint, ok bool) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	list := sh.list.Load()
	active := list.active()
	if active == nil || sh.deleted.Load() {
		return c, false
	}
	sh.checkInvariantsLocked()
	c.shard, c.version, c.bytes = sh, sh.checkpoint.version.Load(), sh.checkpoint.bytes.Load()
	c.cuts = sh.compaction.truncations.Load()
	c.value = ondisk.CheckpointValue{
		// Next is the segment's end, not the log end: if a power cut lost data below the log start, the segment ends below
		// both.
		Segment: active.number, Position: active.published.Load(), Next: active.next.Load(),
		HighWatermark: sh.highWatermark.Load(),
	}
	for _, s := range list.segments {
		if !s.recorded.Load() || s == active {
			c.segments = append(c.segments, s.meta())
			c.of = append(c.of, s)
		}
	}
	c.states, c.retries = sh.states.Checkpoint(&c.value)
	return c, true
}

// write adds the checkpoint to a batch.
func (c *capturedCheckpoint) write(b *indexstore.Batch) {
	id := c.shard.id
	b.SetCheckpoint(id, &c.value)
	for i := range c.segments {
		b.SetSegment(id, &c.segments[i])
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

// checkpointForDeletion is checkpointAll for one deletion at a time. On a saturated disk, each busy shard's writeback takes about a
// second, and the disk would fill up while the deletion waits for all of them.
func (k *checkpointer) checkpointForDeletion(shards []*Shard) error {
	k.hurryAt.Store(new(time.Now().Add(deletionPatience)))
	defer k.hurryAt.Store(nil)
	return k.checkpointAll(shards)
}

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
	for packed := 0; n < len(shards) && packed < packedBytesMax; n++ {
		if c, ok := shards[n].capture(); ok {
			taken = append(taken, c)
			for _, state := range c.states {
				packed += len(state.Packed)
			}
		}
	}
	if len(taken) == 0 {
		return n, nil
	}
	// Recovery scans nothing below a checkpoint, so the index entries there must be stored first.
	k.store.indexer.flush()
	if err = k.sync(taken); err == nil {
		err = k.commit(taken)
	}
	if err != nil {
		for i := range taken {
			taken[i].giveBack()
		}
	}
	return n, err
}

// sync fsyncs the captured shards together, except that a busy one goes alone as soon as it is written back, if there is time.
func (k *checkpointer) sync(taken []capturedCheckpoint) error {
	var group syncGroup
	for i := range taken {
		if sh := taken[i].shard; !k.store.writeback.drain(sh, k.hurried) {
			group.add(sh)
		} else if err := (&syncGroup{shards: []*Shard{sh}}).sync(k.store); err != nil {
			return err
		}
	}
	return group.sync(k.store)
}

// commit writes the captured checkpoints, skipping shards that were deleted or whose segment list has changed since the
// capture.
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
		if sh.checkpoint.version.Load() != c.version {
			c.giveBack()
			continue
		}
		c.write(b)
	}
	if err := s.index.Commit(b, true); err != nil {
		return fmt.Errorf("%w: %w", ErrStorage, err)
	}
	for i := range taken {
		c := &taken[i]
		if c.shard == nil {
			continue
		}
		c.shard.checkpoint.bytes.Add(-c.bytes)
		c.shard.checkpoint.last.Store(&checkpointReach{c.value.Segment, min(c.value.Next, c.value.HighWatermark), c.cuts})
		c.committed()
		c.shard.refreshFileLocked()
		for j, seg := range c.of {
			if c.segments[j].Sealed {
				seg.recorded.Store(true)
			}
		}
		s.metrics.Checkpoints.Add(1)
	}
	return nil
}
