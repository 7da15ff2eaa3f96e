package meta

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// entriesKept is how many entries stay in memory after a snapshot, so that a follower that is slightly behind needs no
// snapshot.
const entriesKept = 1000

// compact replaces the log by a snapshot when it is long enough.
func (l *loop) compact() error {
	o, m := &l.node.options, &l.node.metrics
	entries := int64(l.applied - l.snapshotIndex)
	m.LogEntries.Store(entries)
	m.LogBytes.Store(l.logBytes)
	if entries < int64(o.SnapshotEntries) && l.logBytes < o.SnapshotBytes || l.logBytes < l.snapshotBytes {
		return nil
	}
	return l.snapshot()
}

// snapshot writes the state of the machines in place of the log.
func (l *loop) snapshot() error {
	o, m := &l.node.options, &l.node.metrics
	state, err := l.state()
	if err != nil {
		return err
	}
	metadata := &raftpb.SnapshotMetadata{Index: &l.applied, Term: &l.appliedTerm, ConfState: l.conf}
	if err := l.store.snapshot(l.node.id, l.hard, metadata, state, l.applied); err != nil {
		return fmt.Errorf("write snapshot at %d: %w", l.applied, err)
	}
	upTo := l.applied
	if len(l.roster.Members) > 1 {
		upTo -= min(entriesKept, l.applied-l.snapshotIndex)
	}
	if err := l.memory.Compact(upTo); err != nil && !errors.Is(err, raft.ErrCompacted) {
		return fmt.Errorf("compact log to %d: %w", upTo, err)
	}
	l.snapshotIndex, l.snapshotBytes, l.logBytes = l.applied, int64(len(state)), 0
	l.saveCopy()
	m.Snapshots.Add(1)
	m.SnapshotBytes.Store(l.snapshotBytes)
	o.Logger.Debug("meta snapshot", "index", l.applied, "bytes", l.snapshotBytes)
	return nil
}

// state encodes the machines and, in a cluster, the roster.
func (l *loop) state() ([]byte, error) {
	machines := l.node.options.Machines
	if len(l.roster.Members) > 0 {
		machines = withRoster(machines, &l.roster)
	}
	return appendSnapshot(make([]byte, 0, l.snapshotBytes), machines)
}

func (l *loop) restore(state []byte) error {
	return restoreSnapshot(state, withRoster(l.node.options.Machines, &l.roster))
}

// install replaces the log and the state by the leader's snapshot.
func (l *loop) install(snapshot *raftpb.Snapshot) error {
	metadata := snapshot.GetMetadata()
	index := metadata.GetIndex()
	if err := l.restore(snapshot.Data); err != nil {
		return fmt.Errorf("the leader's snapshot at %d: %w", index, err)
	}
	if err := l.store.snapshot(l.node.id, l.hard, metadata, snapshot.Data, max(index, l.lastIndex())); err != nil {
		return fmt.Errorf("write the leader's snapshot at %d: %w", index, err)
	}
	if err := l.store.durable.set(index); err != nil {
		return err
	}
	if err := l.memory.ApplySnapshot(&raftpb.Snapshot{Metadata: metadata}); err != nil {
		return err
	}
	for _, p := range l.waiting {
		if p.sentIn != 0 && p.sentIn <= metadata.GetTerm() {
			l.answer(p, answer{err: ErrUnknownOutcome})
		}
	}
	l.conf = metadata.ConfState
	l.setApplied(index, metadata.GetTerm())
	l.snapshotIndex, l.snapshotBytes, l.logBytes = index, int64(len(snapshot.Data)), 0
	l.publishMembers()
	l.saveCopy()
	l.node.metrics.SnapshotsReceived.Add(1)
	return nil
}

// storage is the log as Raft reads it.
type storage struct {
	*raft.MemoryStorage
	loop *loop
}

// Snapshot implements raft.Storage. It always takes a new snapshot, since a member ignores one from before it joined.
func (s storage) Snapshot() (*raftpb.Snapshot, error) {
	l := s.loop
	if l.conf == nil {
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	state, err := l.state()
	if err != nil {
		l.node.fence.Freeze(err)
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	return &raftpb.Snapshot{Data: state,
		Metadata: &raftpb.SnapshotMetadata{Index: new(l.applied), Term: new(l.appliedTerm), ConfState: l.conf}}, nil
}
