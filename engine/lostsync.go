package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
)

// After a failed sync the kernel may hold bytes in memory that it takes for written and that are on no disk. A new process
// reads them there, and its syncs, which have nothing to do, go well. So the failure leaves a file, which lasts as long as
// that memory does at least, and the next start writes again what it finds behind the checkpoints.

// syncFailedName is that file.
const syncFailedName = "sync.failed"

// noteSyncFailed leaves it, where the directory is still in its place.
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
		s.log.Warn("mark of a failed sync cannot be made", "path", path, "err", err)
	}
}

// syncFailed tells whether a sync may have failed before the start. Rewriting needlessly does no harm.
func (s *Store) syncFailed() bool {
	_, err := s.fs.Size(filepath.Join(s.opts.Dir, syncFailedName))
	return !errors.Is(err, fs.ErrNotExist)
}

// forgetSyncFailed removes the file when the shards were written again, unless one could not be. Where it stays the next start
// does so once more.
func (s *Store) forgetSyncFailed() {
	path := filepath.Join(s.opts.Dir, syncFailedName)
	if !s.unsaved || s.metrics.QuarantinedShards.Load() > 0 {
		return
	}
	if err := s.fs.Remove(path); err != nil {
		s.log.Warn("mark of a failed sync stays", "path", path, "err", err)
	}
}

// writeAgain writes the bytes of a segment in their place, so that the next sync has them to write.
func (c *handleCache) writeAgain(s *segment, from, to int64) error {
	h, err := c.openSegment(s)
	if err != nil {
		return err
	}
	defer h.release()
	buffer := make([]byte, min(to-from, moveChunkBytes))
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
