package meta

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
)

// compact begins a snapshot when the log is long enough. That is at SnapshotEntries or SnapshotBytes, and at half the size of the last
// snapshot, so that a large state is not rewritten too often. The snapshot is written in the background, and dropEntries follows it.
func (l *loop) compact() error {
	o := &l.node.options
	m := &l.node.metrics
	entries := int64(l.applied - l.snapshotIndex)
	m.LogEntries.Store(entries)
	m.LogBytes.Store(l.logBytes)

	short := entries < int64(o.SnapshotEntries) && l.logBytes < o.SnapshotBytes
	smallBesideState := l.logBytes+entries*entryOverheadBytes < l.snapshotBytes/2
	if l.saving != nil || entries == 0 || short || smallBesideState {
		return nil
	}

	// The stored commit index must not be before the snapshot.
	// A write without entries stores the hard state.
	if err := l.write(nil); err != nil {
		return err
	}
	l.beginSave(l.newSnapshot())
	return nil
}

// dropEntries frees the entries in memory that a save has replaced. It does nothing unless the save has stored a snapshot. In a
// cluster it keeps up to entriesKept, so that a follower that is slightly behind needs no snapshot.
func (l *loop) dropEntries(s *save) error {
	if s.stored == 0 {
		return nil
	}

	index := s.metadata.GetIndex()
	upTo := index
	if len(l.roster.Members) > 1 {
		upTo -= min(entriesKept, index-l.snapshotIndex)
	}
	if err := l.memory.Compact(upTo); err != nil && !errors.Is(err, raft.ErrCompacted) {
		return fmt.Errorf("compact log to %d: %w", upTo, err)
	}

	l.snapshotIndex = index
	l.snapshotBytes = s.stored
	l.logBytes -= s.logBytes
	l.node.metrics.Snapshots.Add(1)
	l.node.metrics.SnapshotBytes.Store(s.stored)
	l.node.options.Logger.Debug("meta snapshot", "index", index, "bytes", s.stored)
	return nil
}
