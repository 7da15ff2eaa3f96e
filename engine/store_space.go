package engine

import (
	"fmt"

	"millrace/engine/freespace"
)

// errSpaceLow is returned by Submit while the file system has less free space than the reserve.
var errSpaceLow = fmt.Errorf("%w: the disk is full", ErrStorage)

// newSpaceMonitor returns the monitor of the store's directory. The index store and the cluster state need its reserve to keep running and
// to delete data.
func newSpaceMonitor(s *Store) *freespace.Monitor {
	return freespace.New(freespace.Options{
		Dir:          s.opts.Dir,
		ReserveBytes: s.opts.ReserveBytes,
		Logger:       s.log,
		Low:          &s.metrics.SpaceLow,
		InPlace:      s.checkPlace,
		Free:         func() (int64, error) { return s.fs.Free(s.opts.Dir) },
		Size:         s.fileSystemBytes,
		Held:         s.heldBytes,
		Notify:       s.spaceChanged,
	})
}

// spaceChanged wakes the goroutines that can free space. While that is scarce, what is no longer part of a log is removed without delay.
func (s *Store) spaceChanged(e freespace.Event) {
	switch e {
	case freespace.Measured:
		signal(s.sizeLimiter.wake)
		s.journal.files.NoteSpare(s.space.Spare())
	case freespace.BecameScarce:
		s.fileReaper.hurry()
		signal(s.compressor.wake)
	case freespace.StaysScarce:
		signal(s.expirer.spaceScarce)
		signal(s.compressor.wake)
	case freespace.BecameFull:
		signal(s.expirer.spaceScarce)
	}
}

func (s *Store) fileSystemBytes() (int64, error) {
	usage, err := s.opts.IndexFS.GetDiskUsage(s.opts.Dir)
	return int64(usage.TotalBytes), err
}

// heldBytes returns the disk bytes of all logs.
func (s *Store) heldBytes() (bytes int64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, sh := range s.shards {
		bytes += sh.list.Load().diskBytes()
	}
	return bytes
}

// NearlyFullMargin returns the spare bytes below which a directory with so many usable bytes is NearlyFull.
func NearlyFullMargin(usable int64) int64 { return freespace.NearlyFullMargin(usable) }

// NearlyFull reports whether the remaining space must be kept for the logs that the directory already has. It counts all appends
// accepted since the free space was measured, because many replicas that are copied at once can use it up sooner. It does not block.
func (s *Store) NearlyFull() bool {
	return !s.offline && s.space.NearlyFull(s.metrics.GatheredBytes.Load())
}

// Shortfall returns how many bytes should be freed to keep the directory from filling up. It is 0 while files are being
// removed, since their space is not counted yet. It does not block.
func (s *Store) Shortfall() int64 {
	if s.offline || !s.space.Scarce() || s.fileReaper.removals.Busy() {
		return 0
	}
	return s.space.Shortfall()
}

// Free returns the bytes that can still be written to the directory's file system.
func (s *Store) Free() (int64, error) {
	if err := s.Failed(); err != nil {
		return 0, err
	}
	return s.fs.Free(s.opts.Dir)
}

// Spare returns the bytes that can be appended before the directory counts as full. It is negative if the directory is full.
func (s *Store) Spare() (int64, error) {
	free, err := s.Free()
	return free - s.opts.ReserveBytes, err
}

// LastSpace returns what Spare and the size of the file system were at the last check, or 0 for a size that is not known. It does
// not block.
func (s *Store) LastSpace() (spare, total int64) { return s.space.Spare(), s.space.Size() }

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
func (s *Store) Reclaimable() int64 {
	if s.offline {
		return 0
	}
	return s.fileReaper.removals.Bytes()
}
