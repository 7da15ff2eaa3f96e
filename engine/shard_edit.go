package engine

import (
	"fmt"

	"millrace/engine/indexstore"
)

// An edit is the way in which segments leave a log or are replaced, and in which its start rises. Shard.apply has this order:
//
//  1. The caller makes a new file durable under its final name, so the index store never lists a file that a crash can lose.
//  2. The index store commits the edit, with an fsync. A crash before that leaves the old log, and recovery removes the new file.
//  3. The edit is published. Readers thus see nothing that a crash could take back, and a failed commit changes nothing.
//  4. The caller removes the files of the segments that are gone. Any earlier, a start after a crash would find them missing.
//
// Steps 2 and 3 are recordEdit and publishEditLocked. Only two callers take them apart:
//
//   - A truncation publishes first. Its new segment has decided the cut for any later start, and its commit holds a checkpoint, which
//     can be captured only from the log as it is after the cut.
//   - Recovery only records, since it publishes the whole list at its end.
//
// Rolls and shipped chunks are no edits: they only add to the log end, where recovery finds them by its scan. Nor is a reset, which
// renames the directory and deletes all entries of the shard. test/tidy/edit_test.go lists who may do what.

// edit is a change of a shard's list of segments, of its log start, or of both.
type edit struct {
	gone  []*segment // adjacent segments that leave the list
	added *segment   // takes their place, or follows the last segment if none is gone; may be nil
	// rewritten means that added has other records than the segments that it replaces.
	rewritten bool
	logStart  int64 // the offset to which the log start rises, or 0
}

// shardEdit is an edit that waits for its commit.
type shardEdit struct {
	shard *Shard
	edit
}

// apply durably commits an edit and then publishes it. The shards that call it at the same time share one fsync. It touches no segment
// file. The caller holds maintain. It blocks.
func (sh *Shard) apply(e edit) error {
	return sh.store.editCommits.Do(shardEdit{sh, e}, sh.store.applyAll)
}

// applyAll is apply for the edits of several shards.
func (s *Store) applyAll(edits []shardEdit) error {
	s.catalogue.Lock()
	defer s.catalogue.Unlock()

	b := s.index.NewBatch()
	for _, e := range edits {
		e.shard.recordEdit(b, e.edit)
	}
	if err := s.index.Commit(b, true /* sync */); err != nil {
		return fmt.Errorf("%w: %w", ErrStorage, err)
	}

	for _, e := range edits {
		e.shard.mu.Lock()
		e.shard.publishEditLocked(e.edit)
		e.shard.mu.Unlock()

		// The mark follows the publication, so that a reader that meets it finds a newer list. It precedes the release of catalogue, so
		// that nobody writes the entries of these segments again.
		for _, gone := range e.gone {
			gone.removed.Store(true)
		}
		if e.added != nil {
			s.indexer.enqueue(e.added)
		}
	}
	return nil
}

// recordEdit adds an edit to a batch. The caller holds catalogue until that is committed, unless the shard is not shared yet.
func (sh *Shard) recordEdit(b *indexstore.Batch, e edit) {
	if e.logStart > 0 {
		b.SetLogStart(sh.id, e.logStart)
	}
	for _, s := range e.gone {
		b.DeleteSegment(s.id())
	}
	if s := e.added; s != nil {
		// An earlier file of this name may have left index entries.
		b.DeleteIndex(s.id(), 0 /* from */)
		if s.sealed.Load() { // Any other is left to a checkpoint.
			b.SetSegment(sh.id, new(s.meta()))
		}
	}

	// The checkpoints in progress may still name the segments that are gone.
	sh.checkpoint.voided.Add(1)
}

// publishEditLocked shows an edit to readers.
func (sh *Shard) publishEditLocked(e edit) {
	if e.logStart > 0 {
		sh.logStart.Store(max(e.logStart, sh.logStart.Load()))
		sh.consumerCache.DropBelow(e.logStart)
		sh.followerCache.DropBelow(e.logStart)
		sh.states.Trim(e.logStart)
	}

	sh.list.replace(e.gone, e.added)
	if e.rewritten {
		sh.revision.Add(1)
		sh.invalidateCaches()
	}
}
