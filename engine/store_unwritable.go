package engine

import (
	"cmp"
	"fmt"
	"path/filepath"
	"time"

	"millrace/engine/model"
	"millrace/engine/writable"
)

// A file system can refuse writes although it has free space: it is read-only or out of inodes, a quota is used up, or the process
// has no file descriptors. The store only records such refusals and keeps trying each append, since a log without another replica
// has nothing better to do. Whoever watches the store decides when they make it unwritable, which is a Fault of all its shards.

// NoteRefusal records that the directory's file system has refused to create, open or write a file. It may block.
func (s *Store) NoteRefusal(err error) {
	s.space.Check()
	s.refusals.Note(err, time.Now())
}

// AwaitsVerdict reports whether the store has begun to refuse writes so recently that this may yet become a Fault. It does not block.
func (s *Store) AwaitsVerdict() bool { return s.refusals.AwaitVerdict(time.Now()) }

// TakeRefusal returns a refusal that has happened since the last call, or nil. It does not block.
func (s *Store) TakeRefusal() error {
	if err := s.refusals.Take(); err != nil {
		return err
	}
	if s.offline {
		return nil
	}
	return s.index.Fence.Waiting()
}

// Full reports whether free space is below the reserve.
func (s *Store) Full() bool { return s.metrics.SpaceLow.Load() != 0 }

// CheckWritable does what the first append to a new shard does, without an fsync, and removes the files again. It blocks, and calls
// must not overlap. Success clears the refused write that Waiting reports.
func (s *Store) CheckWritable() error {
	s.space.Check()
	if err := s.Failed(); err != nil {
		return err
	}

	// Under the name of a dropped shard, what a crash leaves behind is removed by the next start.
	dir := filepath.Join(s.opts.Dir, model.ShardID{}.String()+".check"+deletedSuffix)
	err := writable.Check(s.fs, dir)
	if err == nil {
		s.writeSucceeded()
	}
	return err
}

// SetUnwritable makes a refusal the Fault of all shards. A nil refusal clears the fault.
func (s *Store) SetUnwritable(refusal error) {
	if refusal == nil {
		s.refusals.SetVerdict(nil)
		return
	}
	s.refusals.SetVerdict(fmt.Errorf("%w: %s refuses writes: %s", ErrStorage, s.opts.Dir, writable.Explain(refusal)))
}

// shortage returns the lack of a resource that keeps the store's replicas out of their ISRs, or nil.
func (s *Store) shortage() error {
	if err := s.blocked(); err != nil {
		return err
	}
	return s.refusals.Verdict()
}

// Unwritable returns why the directory should get no further logs, or nil: it has failed, stalls, or refuses writes. A lack of space
// does not count. It does not block.
func (s *Store) Unwritable() error {
	return cmp.Or(s.refusals.Verdict(), s.Failed(), s.Stalled())
}
