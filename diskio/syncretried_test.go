package diskio

import (
	"errors"
	"runtime"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"millrace/perf/perftest"
)

// Regression: the kernel reports a failed writeback only once, so retrying an fsync reported success although records were
// lost.
func TestFailedRingSyncIsNotRetried(t *testing.T) {
	p := newPosixFS("test")
	ops := []SyncOp{{File: newTestFile(t, p)}, {File: newTestFile(t, p)}}
	for errno := unix.EPERM; errno <= unix.EHWPOISON; errno++ {
		k := newFakeRing(t, 4)
		reported := false
		k.decide = func(s *sqe) (int32, bool) {
			if reported || int(s.fd) != ops[0].File.(*file).fd.get() {
				return 0, true
			}
			reported = true
			return -int32(errno), true
		}
		newLane(k.ring).sync(ops)
		var want error = errno
		if errno == unix.ECANCELED {
			want = nil
		}
		if !errors.Is(ops[0].Err, want) || ops[1].Err != nil {
			t.Errorf("%s: results %v and %v, want %v and nil", unix.ErrnoName(errno), ops[0].Err, ops[1].Err, want)
		}
	}
}

func TestFailedPlainSyncIsNotRetried(t *testing.T) {
	p := newPosixFS("test")
	f, dir := newTestFile(t, p), t.TempDir()
	results := make(chan []error, 1)
	go func() {
		defer close(results)
		runtime.LockOSThread() // never unlocked: the filter ends with the thread
		if perftest.RefuseCalls(unix.EINTR, unix.SYS_FDATASYNC, unix.SYS_FSYNC, unix.SYS_SYNC_FILE_RANGE) == nil {
			results <- []error{f.Sync(), f.WriteBack(0, 1, true), p.SyncDir(dir)}
		}
	}()
	select {
	case errs := <-results:
		if errs == nil {
			t.Skip("needs seccomp")
		}
		for i, err := range errs {
			if !errors.Is(err, unix.EINTR) {
				t.Errorf("call %d: %v, want EINTR", i, err)
			}
		}
	case <-time.After(time.Minute):
		t.Fatal("a failed sync is being retried")
	}
}

func TestSyncBlocksSignalsOnlyWhereTheyInterrupt(t *testing.T) {
	f := func(path string, wantBlocked bool) {
		opened, err := newPosixFS("test").OpenReadOnly(path)
		if err != nil {
			t.Skip(err)
		}
		defer opened.Close()
		var mask unix.Sigset_t
		err = opened.(*file).syncOnce(func() error { return unix.PthreadSigmask(unix.SIG_BLOCK, nil, &mask) })
		if blocked := mask.Val[0]&(1<<(unix.SIGURG-1)) != 0; err != nil || blocked != wantBlocked {
			t.Errorf("%s: blocked %v, error %v", path, blocked, err)
		}
	}
	f("/proc/self/stat", true)
	if dir := t.TempDir(); slices.Contains([]string{"ext4", "xfs", "tmpfs"}, findMount(dir).FileSystem) {
		f(dir, false)
	}
}
