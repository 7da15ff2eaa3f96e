package engine

import (
	"fmt"
	"path/filepath"
	"slices"
)

// Traffic returns running totals of the bytes that were appended to the shard, and that consumers fetched from it. Only the
// difference between two readings has a meaning, and only if the shard has not been moved, truncated or reopened in between.
func (sh *Shard) Traffic() (written, fetched int64) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	written = sh.list.sealedBytes
	if active := sh.list.Load().active(); active != nil {
		written += active.published.Load()
	}
	return written, sh.throughput.BytesOut.Load()
}

// Spare returns the bytes that can be appended before the directory counts as full. It is negative if the directory is full.
func (s *Store) Spare() (int64, error) {
	free, err := s.Free()
	return free - s.opts.ReserveBytes, err
}

// Device identifies the directory's file system among those of the host.
func (s *Store) Device() uint64 { return s.place.Device }

// FileSystem identifies the directory's file system among those of all hosts, until it is mounted again. It is "" if unknown.
func (s *Store) FileSystem() string {
	if s.opts.BootID == "" || s.place.Device == 0 {
		return ""
	}
	return fmt.Sprintf("%s/%d", s.opts.BootID, s.place.Device)
}

// Reclaimable returns the size of the deleted segments and shards whose files still wait for file.delete.delay.ms. It blocks.
func (s *Store) Reclaimable() (bytes int64) {
	if s.offline {
		return 0
	}
	s.fileReaper.mu.Lock()
	removals := slices.Clone(s.fileReaper.removals)
	s.fileReaper.mu.Unlock()
	for _, r := range removals {
		names := []string{""}
		if r.tree {
			names, _ = s.fs.List(r.path) // What has been removed meanwhile counts as nothing.
		}
		for _, name := range names {
			if size, err := s.fs.Size(filepath.Join(r.path, name)); err == nil {
				bytes += size
			}
		}
	}
	return bytes
}
