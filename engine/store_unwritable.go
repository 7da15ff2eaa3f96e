package engine

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"millrace/diskio"
	"millrace/engine/model"
)

// A file system can refuse writes although it has free space: it is read-only or out of inodes, a quota is used up, or the process
// has no file descriptors. The store only records such refusals and keeps trying each append, since a log without another replica
// has nothing better to do. Whoever watches the store decides when they make it unwritable, which is a Fault of all its shards.

// CheckWritable writes more than an append needs, so that a directory at the very edge of a limit does not pass.
const (
	checkFiles     = 8
	checkFileBytes = 256 << 10
)

// verdictTime is how long it may take until refusals make a store unwritable. Refusals that are closer together form one run.
const verdictTime = 3 * time.Second

// refusalRun is the time of the first and of the last refusal of a run.
type refusalRun struct{ began, last time.Time }

// refusals records the writes that the file system has refused.
type refusals struct {
	run        atomic.Pointer[refusalRun]
	fresh      atomic.Pointer[error] // the last one, until TakeRefusal
	unwritable atomic.Pointer[error]
}

// NoteRefusal records that the directory's file system has refused to create, open or write a file. It may block.
func (s *Store) NoteRefusal(err error) {
	s.space.Check()
	s.refusals.fresh.Store(&err)

	run := refusalRun{began: time.Now(), last: time.Now()}
	if before := s.refusals.run.Load(); before != nil && time.Since(before.last) < verdictTime {
		run.began = before.began
	}
	s.refusals.run.Store(&run)
}

// AwaitsVerdict reports whether the store has begun to refuse writes so recently that this may yet become a Fault. It does not block.
func (s *Store) AwaitsVerdict() bool {
	run := s.refusals.run.Load()
	return run != nil && time.Since(run.began) < verdictTime
}

// TakeRefusal returns a refusal that has happened since the last call, or nil. It does not block.
func (s *Store) TakeRefusal() error {
	if p := s.refusals.fresh.Swap(nil); p != nil {
		return *p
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
	_ = s.fs.RemoveAll(dir) // If something remains, writeCheckFiles fails.
	err := s.writeCheckFiles(dir)
	removeErr := s.fs.RemoveAll(dir)
	if err == nil {
		err = removeErr
	}

	if err == nil {
		s.writeSucceeded()
	}
	return err
}

// writeCheckFiles creates dir and writes checkFiles files into it. The caller removes them.
func (s *Store) writeCheckFiles(dir string) error {
	if err := s.fs.MkdirAll(dir); err != nil {
		return err
	}

	content := make([]byte, checkFileBytes)
	for i := range checkFiles {
		f, err := s.fs.Create(filepath.Join(dir, strconv.Itoa(i)))
		if err != nil {
			return err
		}
		defer f.Close() // All are open at once, to show that there are descriptors to spare.
		if _, err := f.WriteAt(content, 0); err != nil {
			return err
		}
	}
	return nil
}

// SetUnwritable makes a refusal the Fault of all shards. A nil refusal clears the fault.
func (s *Store) SetUnwritable(refusal error) {
	if refusal == nil {
		s.refusals.unwritable.Store(nil)
		return
	}
	s.refusals.unwritable.Store(new(fmt.Errorf("%w: %s refuses writes: %s", ErrStorage, s.opts.Dir, ExplainRefusal(refusal))))
}

// ExplainRefusal names the cause of a refusal on a disk that is not full, and the remedy. It leaves out the file, which is
// incidental.
func ExplainRefusal(err error) string {
	var errno syscall.Errno
	if !errors.As(err, &errno) {
		return err.Error()
	}

	remedy := "check the directory's permissions, and dmesg"
	switch {
	case errno == syscall.EROFS:
		remedy = "look for the reason in dmesg, then repair the file system or mount it writable"
	case errno == syscall.ENOSPC:
		remedy = "bytes are free, so look for a lack of inodes (df -i) or a quota"
	case errno == syscall.EDQUOT:
		remedy = "raise the quota"
	case errno == syscall.EMFILE, errno == syscall.ENFILE:
		remedy = "raise the limit on file descriptors"
	case diskio.Short(errno):
		remedy = "free " + diskio.ShortOf(errno)
	}
	return fmt.Sprintf("%v (%s)", errno, remedy)
}

// shortage returns the lack of a resource that keeps the store's replicas out of their ISRs, or nil.
func (s *Store) shortage() error {
	if err := s.blocked(); err != nil {
		return err
	}
	if p := s.refusals.unwritable.Load(); p != nil {
		return *p
	}
	return nil
}

// Unwritable returns why the directory should get no further logs, or nil: it has failed, stalls, or refuses writes. A lack of space
// does not count. It does not block.
func (s *Store) Unwritable() error {
	if p := s.refusals.unwritable.Load(); p != nil {
		return *p
	}
	return cmp.Or(s.Failed(), s.Stalled())
}
