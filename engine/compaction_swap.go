package engine

import (
	"fmt"

	"millrace/engine/model"
	"millrace/engine/rewrite"
)

// replace swaps a compacted segment for the segments that it was built from.
func (c *compactionScheduler) replace(p *compactionPlan, job *rewrite.Job, done *rewrite.Output) error {
	old := p.segments[done.First : done.First+done.Count]
	return p.shard.swapIn(old, job.Segments[done.First:], p.truncations, done, job.Unfinished)
}

// swapIn replaces the old segments by done, which is the first one's file if that was extended, and else a file whose name still has
// the suffix unfinished. It returns errCompactionStopped if the segments are no longer as planned, or if the shard's count of
// truncations has changed.
//
// The order of steps lets recovery resolve a crash at any point: the new file, already fsynced, gets its final name; the index store
// commits the swap; and only then are the old files deleted.
func (sh *Shard) swapIn(old []*segment, planned []rewrite.Segment, truncations int64, done *rewrite.Output, unfinished string) error {
	store := sh.store
	sh.maintain.Lock()
	defer sh.maintain.Unlock()

	// After a truncation, the records that superseded the removed ones may be gone.
	if sh.compaction.truncations.Load() != truncations || !sh.unchanged(old, planned) {
		return errCompactionStopped
	}

	extends := done.Path == old[0].path
	if !extends {
		if err := store.fs.Rename(done.Path+unfinished, done.Path); err != nil {
			return fmt.Errorf("rename segment %s: %w: %w", done.Path, ErrStorage, err)
		}
	}
	// Before an extension, this makes the removal of the last merged file durable. If that came back and the next did not, a start
	// without the index store would find a gap between them.
	if err := store.syncDir(sh.dir); err != nil { //rule: the directory is fsynced before a swap
		return store.fail(err)
	}

	m := &done.Meta
	s := newSegment(sh, new(m.Header(sh.id)), done.Path)
	if !s.compacted && old[0].markedAsGap() && m.MaxTimestamp == model.LostTimestamp { // The copy of a gap is one too.
		m.MaxTimestampBase = -1
		s.gap = old[0].gap
	}
	//rule: unpacking changes a segment's log size; off: { if done.Equal && !extends { m.Bytes = old[0].logBytes() }; s.restore(m) }
	s.restore(m)
	s.sealed.Store(true)
	s.firstWritten.Store(min(old[0].begun(), s.created)) // A backlog is older than its file.
	s.complete.Store(old[len(old)-1].complete.Load())
	if !s.compressed {
		s.index.Replace(done.Index, m.Bytes, m.Bytes)
	}
	if extends {
		s.edits.Store(old[0].edits.Load() + 1)
	}
	if err := sh.apply(edit{gone: old, added: s, rewritten: !done.Equal}); err != nil {
		return err
	}

	if extends {
		sh.releaseSegment(old[0])
		old = old[1:]
	}
	delay := sh.config.Load().FileDeleteDelay
	if done.Equal { // Readers hold their files open, and nobody could want the old ones back.
		delay = 0
	}
	for _, o := range old {
		sh.retireSegment(o, delay)
	}
	store.metrics.CleanedRecords.Add(done.Removed)
	return nil
}

// unchanged reports whether the segments are still in the log as they were when planned. The caller holds maintain.
func (sh *Shard) unchanged(segments []*segment, planned []rewrite.Segment) bool {
	return !sh.deleted.Load() && sh.store.Failed() == nil && sh.list.Load().holds(segments, planned)
}
