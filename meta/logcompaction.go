package meta

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
)

// compact begins a snapshot when the log is long enough.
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
	if err := l.write(nil); err != nil {
		return err
	}
	l.beginSave(l.newSnapshot())
	return nil
}

// dropEntries frees the entries that a save has replaced.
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
