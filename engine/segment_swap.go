package engine

import (
	"fmt"

	"millrace/engine/model"
	"millrace/engine/rewrite"
)

// swapIn replaces some of the job's inputs by done, which is the first one's file if that was extended, and else a file that still has
// its temporary name. It returns errCompactionStopped if the job is void.
//
// The order of steps lets recovery resolve a crash at any point: the new file, already fsynced, gets its final name; the index store
// commits the swap; and only then are the old files deleted.
func (j *rewriteJob) swapIn(done *rewrite.Output) error {
	sh := j.shard
	store := sh.store
	sh.maintain.Lock()
	defer sh.maintain.Unlock()

	end := done.First + done.Count
	if j.void(done.First, end) {
		return errCompactionStopped
	}

	old := j.segments[done.First:end]
	extends := done.Path == old[0].path
	if !extends {
		if err := store.fs.Rename(done.Path+j.Unfinished, done.Path); err != nil {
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
	if err := sh.apply(edit{gone: old, added: s, rewritten: !done.Equal}); err != nil {
		return err
	}
	j.replaced = end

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
