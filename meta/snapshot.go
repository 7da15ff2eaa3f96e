package meta

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
)

const (
	// entriesKept is how many entries stay in memory after a snapshot, so that a follower that is slightly behind needs no
	// snapshot.
	entriesKept = 1000
	// entryOverheadBytes is about what an entry takes in memory beside its data.
	entryOverheadBytes = 160
)

// save writes a frozen state to the store as its snapshot, and then to the state copy. It may run beside the loop, one at a time.
type save struct {
	node     *Node
	store    *store
	state    frozen
	header   stateCopy                // Without a state.
	metadata *raftpb.SnapshotMetadata // nil if only the copy is written.
	hard     *raftpb.HardState        // Set only if the loop waits, since it might otherwise write a newer one.
	toFile   bool                     // A large state may go to a snapshot file.
	serving  bool                     // Startup has finished, after which the copy of another cluster is not replaced.
	expected int64                    // About the most that the state can have grown to.
	logBytes int64                    // Of the entries that the snapshot replaces.

	cancel context.CancelFunc
	done   chan struct{}
	stored int64 // The size of the snapshot, once the store has it.
	err    error
}

// newSave returns a save of the applied state that writes only the state copy.
func (l *loop) newSave() *save {
	return &save{
		node:    l.node,
		store:   l.store,
		state:   l.freeze(),
		serving: l.serving,
		header:  stateCopy{id: l.node.id, index: l.applied, term: l.appliedTerm},
	}
}

// newSnapshot returns a save of the applied state that writes both the snapshot and the state copy.
func (l *loop) newSnapshot() *save {
	s := l.newSave()
	s.metadata = l.metadata()
	s.toFile = l.node.options.SnapshotFiles()
	s.expected = l.snapshotBytes + l.logBytes
	s.logBytes = l.logBytes
	return s
}

func (l *loop) metadata() *raftpb.SnapshotMetadata {
	return &raftpb.SnapshotMetadata{Index: new(l.applied), Term: new(l.appliedTerm), ConfState: l.conf}
}

// beginSave runs a save beside the loop, until endSave. No other save may be running.
func (l *loop) beginSave(s *save) {
	var ctx context.Context
	ctx, s.cancel = context.WithCancel(context.Background())
	s.done = make(chan struct{})
	l.saving = s

	go func() {
		defer close(s.done)
		if err := s.run(ctx); !errors.Is(err, context.Canceled) {
			s.err = err
		}
	}()
}

// saved returns a channel that is closed when the running save has ended, or nil if there is none.
func (l *loop) saved() <-chan struct{} {
	if l.saving == nil {
		return nil
	}
	return l.saving.done
}

// endSave stops the running save, if there is one, and takes its result. Its failure fails the node. It waits for the save's
// goroutine. A cancellation is no failure.
func (l *loop) endSave() {
	s := l.saving
	if s == nil {
		return
	}

	s.cancel()
	<-s.done
	l.saving = nil

	dropErr := l.dropEntries(s)
	if err := errors.Join(s.err, dropErr); err != nil {
		l.node.fence.Freeze(err)
	}
}

// snapshot writes the state in place of the log, together with the identity and the hard state. It blocks, so it is for startup.
func (l *loop) snapshot() error {
	s := l.newSnapshot()
	s.hard = l.hard
	if err := s.run(context.Background()); err != nil {
		return err
	}
	return l.dropEntries(s)
}

// saveCopy writes the applied state to the copy, and blocks. A failure is logged and does not fail the node.
func (l *loop) saveCopy() {
	l.endSave()
	_ = l.newSave().run(context.Background()) // Only a snapshot can fail.
}

func (s *save) run(ctx context.Context) error {
	if s.metadata == nil {
		s.writeCopy(ctx, s.state.encode)
		return nil
	}
	if err := s.writeSnapshot(ctx); err != nil {
		return fmt.Errorf("write snapshot at %d: %w", s.header.index, err)
	}
	return nil
}

// writeSnapshot encodes the state for the store: inline or, if it turns out too large and files are allowed, into a snapshot file.
// The state copy is made from the stored bytes. It deletes the stored entries that the snapshot covers, and the previous snapshot's file.
func (s *save) writeSnapshot(ctx context.Context) error {
	inline := buffer{bytesMax: s.node.options.SnapshotInlineBytes}
	if !s.toFile {
		inline = buffer{b: make([]byte, 0, s.expected)}
	}
	d, err := s.state.encode(ctx, &inline)
	state := storedState{inline: inline.b}
	if errors.Is(err, errBufferFull) {
		state, d, err = s.store.writeSnapshotFile(ctx, &s.header, s.state.encode)
	}
	if err != nil {
		return err
	}

	replaced, err := s.store.snapshot(s.header.id, s.hard, s.metadata, state, s.header.index)
	if err != nil {
		return err
	}
	s.stored = d.bytes
	s.store.removeSnapshotFile(replaced)

	if state.file == "" {
		s.writeCopy(ctx, copyOf(bytes.NewReader(state.inline)))
	} else {
		s.writeCopy(ctx, s.store.snapshotFileState(state.file, &s.header, d))
	}
	return nil
}
