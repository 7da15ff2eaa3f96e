package engine

import "millrace/engine/model"

// OpenOffline returns a placeholder store for a data directory that cannot be opened. It has no files and no goroutines. All
// operations, including those on its ensured shards, fail with ErrStorage and the cause.
func OpenOffline(o Options, cause error) *Store {
	o.EnsureDefaults()
	s := newStore(o, nil)
	s.offline, s.clean = true, true // the real state is read from the disk once the directory can be opened
	s.fail(cause)
	return s
}

// Offline reports whether the directory could not be opened.
func (s *Store) Offline() bool { return s.offline }

// Dir returns the data directory.
func (s *Store) Dir() string { return s.opts.Dir }

// Free returns the bytes that can still be written to the directory's file system.
func (s *Store) Free() (int64, error) {
	if err := s.Failed(); err != nil {
		return 0, err
	}
	return s.fs.Free(s.opts.Dir)
}

// Holds reports whether this store knows the shard, whether or not it was ensured.
func (s *Store) Holds(id model.ShardID) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.shards[id] != nil || s.orphans[id] != nil || s.remains[id]
}

// Store returns the store that the shard is in.
func (sh *Shard) Store() *Store { return sh.store }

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

// SyncRecords fsyncs the index store entries written for ShardSpec.Record. It blocks.
func (s *Store) SyncRecords() error {
	if s.offline {
		return nil
	}
	return s.index.Sync()
}
