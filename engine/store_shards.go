package engine

import (
	"fmt"
	"slices"

	"millrace/engine/model"
)

// Shard returns an ensured shard, or nil if there is none. It does not block or allocate.
func (s *Store) Shard(id model.ShardID) *Shard {
	s.mu.RLock()
	sh := s.shards[id]
	s.mu.RUnlock()
	return sh
}

// EnsureShard returns the shard, creating it if it was not found on disk. Creation does not touch the disk: the directory is made by
// the first append. Only the first call sets the role and epoch. It must not run concurrently with DropShards for the same
// shard. Every call sets the config and the topic's name. A quarantined shard is returned without an error.
func (s *Store) EnsureShard(id model.ShardID, spec ShardSpec) (*Shard, error) {
	if s.closing.Load() {
		return nil, ErrClosed
	}

	s.mu.Lock()
	var found bool
	sh := s.shards[id]
	if sh == nil {
		sh = s.orphans[id]
		if sh != nil {
			found = true
			delete(s.orphans, id)
		} else {
			sh = s.createShardLocked(id)
			if spec.Record && !s.offline {
				s.unrecorded = append(s.unrecorded, sh)
			}
		}
		sh.assumeRole(spec)
		s.shards[id] = sh
	}
	s.mu.Unlock()

	sh.SetConfig(spec.Config)
	sh.mu.Lock()
	named := sh.topicName != ""
	unsynced := len(sh.unsynced) > 0
	sh.topicName = spec.TopicName
	sh.mu.Unlock()

	if found && sh.mayNeedReplay() {
		sh.requestReplay()
	}
	if unsynced { // recovery left data that has not been fsynced
		s.flushTimer.note(sh, sh.config.Load().FlushInterval)
	}

	// A checkpoint would write the topic's name to the shard file, but an idle shard gets none.
	if !named && sh.fileStale.Load() && sh.quarantine.Load() == nil && s.Failed() == nil {
		s.catalogue.Lock()
		sh.refreshFileLocked()
		s.catalogue.Unlock()
	}
	if q := sh.quarantine.Load(); q != nil && !named && !s.offline { // an offline store would log this for each of its shards
		s.log.Error("shard of this topic is quarantined", "shard", id.String(), "topic", spec.TopicName, "partition", id.Partition,
			"err", q.err)
	}
	return sh, nil
}

// createShardLocked returns an empty shard. It is quarantined if the store is offline, or if a dropped shard's directory is in the way.
func (s *Store) createShardLocked(id model.ShardID) *Shard {
	sh := newShard(s, id)
	switch {
	case s.offline:
		sh.quarantine.Store(&quarantine{err: fmt.Errorf("shard %s: %w", id, s.Failed())})
	case s.leftoverDirs[id]:
		delete(s.leftoverDirs, id)
		sh.dirMade.Store(true)
		sh.quarantine.Store(&quarantine{err: fmt.Errorf("%w: %s is left from a dropped replica", ErrStorage, sh.dir)})
		s.metrics.QuarantinedShards.Add(1)
	}
	return sh
}

// SyncRecovered fsyncs the ensured shards that have flush.messages=1. They publish only fsynced data, but a killed process may have
// left an unsynced tail. An error fails the store. It blocks.
func (s *Store) SyncRecovered() error {
	var recovered syncGroup
	for _, sh := range s.all() {
		if sh.needsNewCopy() == nil && sh.config.Load().FlushMessages == 1 {
			recovered.add(sh) //rule: a recovered tail is fsynced
		}
	}
	return recovered.sync(s)
}

// SyncShards fsyncs all that these shards of the store have written. An error fails the store. It blocks.
func (s *Store) SyncShards(shards []*Shard) error {
	var group syncGroup
	for _, sh := range shards {
		group.add(sh)
	}
	return group.sync(s)
}

// Orphans lists the shards found on disk that were not ensured.
func (s *Store) Orphans() []model.ShardID {
	s.mu.RLock()
	defer s.mu.RUnlock()
	out := make([]model.ShardID, 0, len(s.orphans))
	for id := range s.orphans {
		out = append(out, id)
	}
	return out
}

// all lists every shard, ensured or not.
func (s *Store) all() []*Shard { return s.appendAll(nil) }

func (s *Store) appendAll(out []*Shard) []*Shard {
	s.mu.RLock()
	defer s.mu.RUnlock()
	out = slices.Grow(out, len(s.shards)+len(s.orphans))
	for _, sh := range s.shards {
		out = append(out, sh)
	}
	for _, sh := range s.orphans {
		out = append(out, sh)
	}
	return out
}

// Holds reports whether this store knows the shard, whether or not it was ensured.
func (s *Store) Holds(id model.ShardID) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.shards[id] != nil || s.orphans[id] != nil || s.leftoverDirs[id]
}

// Count returns how many shards are ensured, and how many of them have no segment yet.
func (s *Store) Count() (shards, unwritten int) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, sh := range s.shards {
		if len(sh.list.Load().segments) == 0 {
			unwritten++
		}
	}
	return len(s.shards), unwritten
}

// SyncRecords durably writes the index store entries that ShardSpec.Record has asked for. It blocks.
func (s *Store) SyncRecords() error {
	if s.offline {
		return nil
	}

	s.mu.Lock()
	shards := s.unrecorded
	s.unrecorded = nil
	s.mu.Unlock()

	for _, sh := range shards {
		if err := sh.recordPlacement(); err != nil {
			return err
		}
	}
	return s.index.Sync()
}

// recordPlacement writes the entry by which the next start finds the shard in this store, even if nothing was appended.
func (sh *Shard) recordPlacement() error {
	sh.maintain.Lock()
	defer sh.maintain.Unlock()
	if sh.deleted.Load() || sh.logStart.Load() > 0 { // Whatever raised the log start has written the entry.
		return nil
	}

	b := sh.store.index.NewBatch()
	b.SetLogStart(sh.id, 0)
	return sh.store.index.Commit(b, false /* sync */)
}
