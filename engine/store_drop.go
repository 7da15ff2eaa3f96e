package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"millrace/engine/indexstore"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/setaside"
)

// dropBatchShards is the number of shards that are dropped in one batch, which costs two fsyncs.
const dropBatchShards = 256

// DropShards deletes shards, whether or not they were ensured. Their pending appends fail, and their directories are renamed at
// once and removed after FileDeleteDelay. Readers that hold a Span keep their bytes. Unknown shards are ignored. A shard that
// could not be deleted is an orphan after the next start. DropShards blocks; after GiveUp it only records the remaining shards
// for the next start to delete.
func (s *Store) DropShards(ids ...model.ShardID) error {
	var errs []error
	for len(ids) > 0 {
		if len(ids) > dropBatchShards && s.stopping.Load() {
			return errors.Join(append(errs, s.deferDrops(ids))...)
		}
		n := min(len(ids), dropBatchShards)
		errs = append(errs, s.dropDetached(s.detach(ids[:n]), func(*Shard) string { return deletedSuffix }))
		ids = ids[n:]
	}
	return errors.Join(errs...)
}

// RetireShards is DropShards for replicas that were reassigned. Their records are set aside until they are verified
// elsewhere. After GiveUp, the remaining shards are left to be orphans at the next start.
func (s *Store) RetireShards(ids ...model.ShardID) error {
	var errs []error
	for some := range slices.Chunk(ids, dropBatchShards) {
		suffix := func(sh *Shard) string { return sh.suffixIfNotEmpty(setaside.MovedSuffix) }
		errs = append(errs, s.dropDetached(s.detach(some), suffix))
		if s.stopping.Load() {
			break
		}
	}
	return errors.Join(errs...)
}

// suffixIfNotEmpty returns deletedSuffix in place of suffix if the shard is known to have no records.
func (sh *Shard) suffixIfNotEmpty(suffix string) string {
	if sh.quarantine.Load() == nil && sh.NextOffset() <= sh.logStart.Load() {
		return deletedSuffix
	}
	return suffix
}

// deferDrops takes shards out of service and marks them for finishDrops in one commit, without touching their files.
func (s *Store) deferDrops(ids []model.ShardID) error {
	shards := s.detach(ids)
	if s.offline || len(shards) == 0 {
		return nil
	}

	b := s.index.NewBatch()
	for _, sh := range shards {
		sh.maintain.Lock()
		if sh.markDeleted() {
			b.SetDropped(sh.id)
		}
		sh.maintain.Unlock()
	}

	s.log.Info("files of deleted shards are left for the next start to remove", "shards", len(shards))
	return s.index.Commit(b, true /* sync */)
}

// cancelResets undoes the resets that a crash interrupted before their rename. Such a log may hold the only copy of a record.
func (s *Store) cancelResets(dirs map[model.ShardID]string, catalogue map[model.ShardID]*indexstore.ShardRecord) error {
	var errs []error
	for id, k := range catalogue {
		if k.Resetting && dirs[id] != "" {
			k.Dropped = false
			b := s.index.NewBatch()
			b.DeleteKind(ondisk.KeyDropped, id)
			errs = append(errs, s.index.Commit(b, true /* sync */))
		}
	}
	return errors.Join(errs...)
}

// finishDrops completes deferDrops and interrupted resets at a start, and takes those shards out of dirs and catalogue, so they are
// not recovered. Directories are only renamed here; they are removed in the background. A reset that had not renamed its directory yet
// is cancelled instead, and its log stays.
func (s *Store) finishDrops(dirs map[model.ShardID]string, catalogue map[model.ShardID]*indexstore.ShardRecord) error {
	if err := s.cancelResets(dirs, catalogue); err != nil {
		return err
	}

	var ids []model.ShardID
	for id, k := range catalogue {
		if k.Dropped {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		return nil
	}

	s.log.Info("removing the files of deleted shards in the background", "shards", len(ids))
	for _, id := range ids {
		if dir, ok := dirs[id]; ok {
			aside := s.asideName(dir, deletedSuffix)
			if s.fs.Rename(dir, aside) == nil {
				s.fileReaper.remove(aside, true /* tree */, 0 /* delay */)
			} else if err := s.fs.RemoveAll(dir); err != nil { // a full disk may have no room for the longer name
				return fmt.Errorf("remove deleted shard %s: %w", dir, err)
			}
		}
		s.evidence.RemoveMarker(id) // It would make the missing directory look like a loss.
		delete(dirs, id)
		delete(catalogue, id)
	}

	if err := s.syncDir(s.opts.Dir); err != nil {
		return fmt.Errorf("sync directory %s: %w", s.opts.Dir, err)
	}
	return s.index.DropShards(ids...)
}

// asideName returns an unused name to which the directory of a dropped shard can be renamed.
func (s *Store) asideName(dir, suffix string) string {
	for millis := s.nowMillis(); ; millis++ { // a shard may be dropped twice in one millisecond
		name := fmt.Sprintf("%s.%d%s", dir, millis, suffix)
		if _, err := s.fs.Place(name); err != nil {
			return name
		}
	}
}

// Fate says what has become of a partition that has a shard on disk, but no replica on this broker.
type Fate uint8

// The fates of an orphan.
const (
	FateUnknown Fate = iota // The cluster state may be older than the shard, so its records are kept for the operator.
	FateDeleted
	FateMoved // See RetireShards.
)

// SetOrphansAside removes the shards that were not ensured from the store, each according to its fate. It blocks.
func (s *Store) SetOrphansAside(fate func(model.ShardID) Fate) error {
	suffix := func(sh *Shard) string {
		suffixes := [...]string{FateUnknown: setaside.OrphanSuffix, FateDeleted: deletedSuffix, FateMoved: setaside.MovedSuffix}
		return sh.suffixIfNotEmpty(suffixes[fate(sh.id)])
	}

	var errs []error
	sorted := slices.SortedFunc(slices.Values(s.Orphans()), ondisk.CompareShardIDs)
	for ids := range slices.Chunk(sorted, dropBatchShards) {
		orphans := s.detach(ids)
		for _, sh := range orphans {
			config := unconfigured
			config.FileDeleteDelay = 0 // an orphan has no readers to wait for
			sh.SetConfig(&config)
		}
		errs = append(errs, s.dropDetached(orphans, suffix))
	}
	return errors.Join(errs...)
}

// droppedShard is a shard that is being removed from the store.
type droppedShard struct {
	*Shard
	suffix string // says what becomes of its directory
	aside  string // the directory's new name
}

// detach removes shards from the store's maps and returns those that it found.
func (s *Store) detach(ids []model.ShardID) (shards []*Shard) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range ids {
		for _, from := range []map[model.ShardID]*Shard{s.shards, s.orphans} {
			if sh := from[id]; sh != nil {
				delete(from, id)
				shards = append(shards, sh)
			}
		}
	}
	return shards
}

// dropDetached deletes detached shards from the index store and renames their directories. Those that get deletedSuffix
// are then removed.
func (s *Store) dropDetached(all []*Shard, suffix func(*Shard) string) error {
	var group []droppedShard
	var shards []*Shard
	for _, sh := range all {
		sh.maintain.Lock()
		defer sh.maintain.Unlock()
		dropped := droppedShard{Shard: sh, suffix: suffix(sh)}
		if sh.markDeleted() {
			group = append(group, dropped)
			shards = append(shards, sh)
		}
	}
	if s.offline || len(group) == 0 {
		return nil // in an offline store, the shards become orphans when it next opens
	}

	if err := s.dropFromIndexStore(shards...); err != nil {
		return err
	}

	var errs []error
	renamed := false
	for i := range group {
		errs = append(errs, group[i].rename())
		renamed = renamed || group[i].aside != ""
	}
	if renamed {
		if err := s.syncDir(s.opts.Dir); err != nil {
			return s.fail(err)
		}
	}

	for i := range group {
		group[i].remove()
	}
	return errors.Join(errs...)
}

// markDeleted marks the shard as deleted and fails its waiting appends. It returns false if the shard was already dropped. It first
// waits for the writes in progress. The directory stays, and counts as left over until it is renamed.
func (sh *Shard) markDeleted() bool {
	if err := sh.beginExclusive(); err != nil {
		return false
	}

	sh.mu.Lock()
	sh.deleted.Store(true)
	sh.producers.Clear()
	sh.invalidateCaches()
	sh.mu.Unlock()
	sh.endExclusive()

	if sh.dirMade.Load() {
		sh.store.setLeftoverDir(sh.id, true)
	}
	sh.FailWaiting(ErrShardDeleted, nil)
	sh.notify()
	if !sh.store.offline {
		sh.clearFaults()
	}
	return true
}

// clearFaults clears the shard's damage and quarantine state once the affected files are gone.
func (sh *Shard) clearFaults() {
	sh.unrepairable.Store(nil)
	sh.gapsEnd.Store(0)
	if sh.quarantine.Swap(nil) != nil {
		sh.store.metrics.QuarantinedShards.Add(-1)
	}
	if sh.compaction.damaged.Swap(false) {
		sh.store.metrics.UncleanableShards.Add(-1)
	}
}

func (l *droppedShard) rename() error {
	if !l.dirMade.Load() {
		return nil
	}

	aside := l.store.asideName(l.dir, l.suffix)
	if err := l.store.fs.Rename(l.dir, aside); err != nil {
		return fmt.Errorf("drop shard %s: %w: %w", l.id, ErrStorage, err)
	}
	l.aside = aside
	l.store.setLeftoverDir(l.id, false)
	return nil
}

// setLeftoverDir records whether the directory of a dropped shard is still in place. EnsureShard must not reuse such a directory.
func (s *Store) setLeftoverDir(id model.ShardID, there bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if there {
		s.leftoverDirs[id] = true
	} else {
		delete(s.leftoverDirs, id)
	}
}

// remove schedules the deletion of the renamed directory, unless it is to be kept. The rename must already be durable. A directory that
// is kept is registered as set aside.
func (l *droppedShard) remove() {
	if l.aside == "" {
		return
	}

	if l.suffix == setaside.OrphanSuffix {
		l.store.log.Warn("shard of a topic that does not exist is set aside, and its records are kept",
			"shard", l.id.String(), "topic", l.topicName, "dir", l.aside)
		l.store.setAside.Add(setaside.Log{ID: l.id, Dir: l.aside})
		return
	}

	l.store.log.Log(context.Background(), perShardLevel(l.id), "shard dropped", "shard", l.id.String(), "topic", l.topicName)
	if l.suffix == setaside.MovedSuffix {
		l.store.setAside.AddMoved(l.id, l.aside, l.asMoved())
	} else {
		l.store.fileReaper.remove(l.aside, true /* tree */, l.config.Load().FileDeleteDelay)
	}
}

// dropFromIndexStore durably removes deleted shards from the index store and closes their files.
func (s *Store) dropFromIndexStore(shards ...*Shard) error {
	ids := make([]model.ShardID, len(shards))
	s.catalogue.Lock()
	for i, sh := range shards {
		ids[i] = sh.id
		sh.checkpoint.voided.Add(1)
		// A later shard with the same id must not reuse segment numbers that journal entries still name.
		if sh.journaled.Load() {
			s.firstNumber.Store(max(s.firstNumber.Load(), sh.nextNumber))
		}
	}
	err := s.index.DropShards(ids...)
	s.catalogue.Unlock()
	if err != nil {
		return fmt.Errorf("drop %d shards, starting with %s: %w: %w", len(shards), ids[0], ErrStorage, err)
	}

	for _, sh := range shards {
		sh.mu.Lock()
		sh.closeSegmentsLocked()
		sh.mu.Unlock()
		// The next start must not take the missing directory for lost records.
		s.evidence.Unmark(sh.id)
		s.evidence.Healed(sh.id)
	}
	return nil
}

// closeSegmentsLocked takes all segments out of use. Their files close when the last lease ends.
func (sh *Shard) closeSegmentsLocked() {
	for _, seg := range slices.Concat(sh.list.Load().segments, sh.unsynced, []*segment{sh.active}) {
		if seg != nil && !seg.removed.Swap(true) {
			sh.reader.cursors.forget(seg)
			sh.store.handles.forget(seg)
		}
	}
	sh.unsynced = nil
}

// asMoved describes the shard for the time after it is set aside.
func (sh *Shard) asMoved() setaside.MovedLog {
	return setaside.MovedLog{HighWatermark: sh.highWatermark.Load(), Progress: sh.patchProgress()}
}
