package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
)

// After a failed fsync, the page cache may hold pages that the kernel considers clean but that never reached the disk. A new
// process would read them from the cache, and its fsyncs would succeed without writing them. A failed fsync therefore leaves a
// marker file, which survives at least as long as those pages. A start that finds it rewrites all data after the checkpoints.

// syncFailedName is the name of the marker file of a failed fsync.
const syncFailedName = "sync.failed"

// failSync stops all writes after a failed fsync, or a failed wait for writeback, and returns the error that later appends get.
func (s *Store) failSync(err error) error {
	s.metrics.SyncErrors.Add(1)
	defer s.noteSyncFailed()
	return s.fail(err)
}

// noteSyncFailed creates the marker file, unless the data directory has been moved or replaced.
func (s *Store) noteSyncFailed() {
	path := filepath.Join(s.opts.Dir, syncFailedName)
	place, err := s.fs.Place(s.opts.Dir)
	if err != nil || place != s.place {
		return
	}

	f, err := s.fs.Create(path)
	if err == nil {
		err = f.Close()
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		s.log.Warn("cannot create the marker file of a failed fsync", "path", path, "err", err)
	}
}

// syncFailed reports whether an fsync may have failed in the previous run. A false positive is harmless.
func (s *Store) syncFailed() bool {
	_, err := s.fs.Size(filepath.Join(s.opts.Dir, syncFailedName))
	return !errors.Is(err, fs.ErrNotExist)
}

// forgetSyncFailed removes the marker file after all shards have been rewritten. If a shard is quarantined the file stays, and
// the next start rewrites the data again.
func (s *Store) forgetSyncFailed() {
	path := filepath.Join(s.opts.Dir, syncFailedName)
	if !s.syncFailedBefore || s.metrics.QuarantinedShards.Load() > 0 {
		return
	}
	if err := s.fs.Remove(path); err != nil {
		s.log.Warn("cannot remove the marker file of a failed fsync", "path", path, "err", err)
	}
}

// writeAgain rewrites a range of a segment in place, which marks its pages dirty for the next fsync.
func (c *handleCache) writeAgain(s *segment, from, to int64) error {
	h, err := c.openSegment(s)
	if err != nil {
		return err
	}
	defer h.release()

	if s.compressed { // The positions in the log say nothing about those in the file.
		from, to = 0, s.compressedBytes
	}
	buffer := make([]byte, min(to-from, movePieceBytes))
	for from < to {
		b := buffer[:min(int64(len(buffer)), to-from)]
		_, err = h.file.ReadAt(b, from)
		if err == nil {
			_, err = h.file.WriteAt(b, from)
		}
		if err != nil {
			return fmt.Errorf("write segment %s again at %d: %w: %w", s.path, from, ErrStorage, err)
		}
		from += int64(len(b))
	}
	return nil
}
