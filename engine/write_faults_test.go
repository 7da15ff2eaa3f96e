package engine

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"millrace/diskio"
	"millrace/diskio/disktest"
	"millrace/engine/indexstore"
	"millrace/engine/ondisk"
)

// simStore opens a store on a simulated disk.
func simStore(t testing.TB, disk *disktest.Disk, change func(*Options)) *testStore {
	t.Helper()
	o := Options{
		Dir: "/data", FS: disk, IndexFS: disk.PebbleFS(), ReserveBytes: 1, CheckpointInterval: time.Hour,
		RetentionCheckInterval: time.Hour, Logger: slog.New(slog.DiscardHandler),
	}
	if change != nil {
		change(&o)
	}
	return openTest(t, o)
}

// logText collects log lines.
type logText struct {
	mu sync.Mutex
	b  strings.Builder
}

func (l *logText) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(b)
}

func (l *logText) has(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.b.String(), text)
}

func (l *logText) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.b.String(), text)
}

// crashed cuts the power and opens what is left.
func crashed(t *testing.T, s *testStore, disk *disktest.Disk, mode disktest.CrashMode) (*testStore, *disktest.Disk) {
	t.Helper()
	disk.Cut()
	s.Close()
	after := disk.Crash(mode)
	return simStore(t, after, nil), after
}

func segmentPath(n int, number uint64) string {
	return filepath.Join("/data", testID(n).String(), ondisk.SegmentName(number))
}

func wantValues(t *testing.T, sh *Shard, from, end int64) {
	t.Helper()
	if got := readAll(t, sh, from, 1<<20); int64(len(got)) != end-from || sh.State().LogEnd != end {
		t.Fatalf("%d records from %d and log end %d, want end %d", len(got), from, sh.State().LogEnd, end)
	}
}

// A write that fails for a resource shortage fails only its own appends. Sequences and offsets are unchanged, partly written
// bytes are never seen, even after a crash, and the next append succeeds.
func TestD10K09WriteFails(t *testing.T) {
	for _, cause := range []error{syscall.ENOSPC, syscall.EDQUOT, syscall.EROFS, syscall.ENOMEM} {
		t.Run(cause.Error(), func(t *testing.T) {
			disk := disktest.New(1)
			s := simStore(t, disk, nil)
			sh, other := s.shard(1, ShardConfig{}), s.shard(2, ShardConfig{})
			s.append(sh, batchOf(5, 100, 1))
			s.append(other, batchOf(5, 100, 1))
			disk.Inject(disktest.Fault{Kind: disktest.KindWrite, Path: segmentPath(1, 1), Err: cause, WrittenBytes: 700})
			b := batchOf(10, 100, 2)
			a := appendOf(b)
			a.Header.ProducerID, a.Header.ProducerEpoch, a.Header.BaseSequence, a.Header.LastSequence = 9, 0, 0, 9
			if err := sh.Submit(a, b); err != nil {
				t.Fatal(err)
			}
			a = s.sink.wait(t, 1)[0]
			if !errors.Is(a.Err, ErrStorage) || a.BaseOffset != -1 {
				t.Fatalf("append: %+v", a)
			}
			if st := sh.State(); st.LogEnd != 5 {
				t.Fatalf("state %+v", st)
			}
			if err := s.Waiting(); !errors.Is(err, cause) {
				t.Fatalf("what appends wait for: %v", err)
			}
			wantValues(t, sh, 0, 5)
			if got := s.append(other, batchOf(1, 10, 3)); got.Err != nil || s.Waiting() != nil {
				t.Fatal(got.Err, s.Waiting())
			}
			small := batchOf(1, 100, 4)
			if got := s.append(sh, small); got.Err != nil || got.BaseOffset != 5 {
				t.Fatalf("append after the failure: %+v", got)
			}
			// The same sequence is accepted as a new batch.
			a.Header.ProducerID, a.Header.ProducerEpoch, a.Header.BaseSequence, a.Header.LastSequence = 9, 0, 0, 9
			a.Header.LastOffset = a.Header.BaseOffset + 9
			if err := sh.Submit(a, b); err != nil {
				t.Fatal(err)
			}
			a = s.sink.wait(t, 1)[0]
			if a.Err != nil || a.Duplicate || a.BaseOffset != 6 {
				t.Fatalf("append again: %+v", a)
			}
			again, _ := crashed(t, s, disk, disktest.CrashKeep)
			wantValues(t, again.shard(1, ShardConfig{}), 0, 16)
		})
	}
}

// A write that fails with an I/O error is final, like a failed fsync, since it is unknown what reached the disk. Reads
// continue, and the next start recovers what is really there.
func TestFailedWriteIsFinal(t *testing.T) {
	for what, path := range map[string]string{"an append": segmentPath(1, 1), "a segment's header": segmentPath(2, 1)} {
		t.Run(what, func(t *testing.T) {
			disk := disktest.New(1)
			s := simStore(t, disk, nil)
			sh, other := s.shard(1, ShardConfig{}), s.shard(2, ShardConfig{})
			s.append(sh, batchOf(5, 100, 1))
			disk.Inject(disktest.Fault{Kind: disktest.KindWrite, Path: path})
			for _, each := range []*Shard{other, sh, other} {
				b := batchOf(1, 100, 2)
				a := appendOf(b)
				if err := each.Submit(a, b); err == nil {
					a = s.sink.wait(t, 1)[0]
				} else {
					a.Err = err
				}
				if s.Failed() != nil && !errors.Is(a.Err, ErrStorage) {
					t.Errorf("append: %v", a.Err)
				}
			}
			if err := s.Failed(); err == nil || !strings.Contains(err.Error(), "/data") || !strings.Contains(err.Error(), "restart") {
				t.Errorf("failed: %v", err)
			}
			wantValues(t, sh, 0, 5)
			again, _ := crashed(t, s, disk, disktest.CrashKeep)
			wantValues(t, again.shard(1, ShardConfig{}), 0, 5)
			if a := again.append(again.shard(2, ShardConfig{}), batchOf(1, 100, 3)); a.Err != nil {
				t.Error(a.Err)
			}
		})
	}
}

// A slow fsync delays only the appends that wait for it.
func TestSlowSyncHoldsUpWhoWaitsForIt(t *testing.T) {
	disk := disktest.New(1)
	s := simStore(t, disk, nil)
	sh, other := s.shard(1, ShardConfig{FlushMessages: 1}), s.shard(2, ShardConfig{})
	s.append(sh, batchOf(5, 100, 1))
	done := make(chan struct{})
	syncs := disk.Count(disktest.KindSync)
	disk.Inject(disktest.Fault{Kind: disktest.KindSync, Path: segmentPath(1, 1), Until: done})
	b := batchOf(5, 100, 2)
	a := appendOf(b)
	if err := sh.Submit(a, b); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the sync begins", func() bool { return disk.Count(disktest.KindSync) > syncs })
	for i := range 3 {
		if got := s.append(other, batchOf(5, 100, int64(i))); got.Err != nil || got == a {
			t.Fatalf("append beside it: %+v", got)
		}
	}
	wantValues(t, other, 0, 15)
	wantValues(t, sh, 0, 5)
	close(done)
	if got := s.sink.wait(t, 1)[0]; got != a || a.Err != nil {
		t.Errorf("append: %+v", got)
	}
	wantValues(t, sh, 0, 10)
}

// The remains of a failed write after a shorter append are not mistaken for an append after a crash.
func TestFailedWriteIsNotRevived(t *testing.T) {
	disk := disktest.New(1)
	s := simStore(t, disk, nil)
	sh := s.shard(1, ShardConfig{})
	s.append(sh, batchOf(1, 100, 1))
	disk.Inject(disktest.Fault{Kind: disktest.KindWrite, Path: segmentPath(1, 1), WrittenBytes: 1 << 20, Err: syscall.ENOSPC})
	var sent []*Append
	sh.awaitReleased()
	sh.mu.Lock()
	sh.queued = true // hold the writer back, so that both go in one write
	sh.mu.Unlock()
	for i := range 2 {
		b := batchOf(1, 100, int64(10+i))
		sent = append(sent, appendOf(b))
		if err := sh.Submit(sent[i], b); err != nil {
			t.Fatal(err)
		}
	}
	sh.release()
	for _, a := range s.sink.wait(t, 2) {
		if a.Err == nil {
			t.Fatal("the write did not fail")
		}
	}
	// This append has the same size as the first failed one, so the second would follow it seamlessly.
	s.append(sh, batchOf(1, 100, 20))
	again, _ := crashed(t, s, disk, disktest.CrashKeep)
	wantValues(t, again.shard(1, ShardConfig{}), 0, 2)
}

// Regression: a segment created for a failed append could not be removed, and later cut the log at its base offset.
func TestSegmentThatStaysCutsNothing(t *testing.T) {
	disk := disktest.New(1)
	s := simStore(t, disk, nil)
	sh := s.shard(1, ShardConfig{SegmentBytes: 2000})
	s.append(sh, batchOf(1, 100, 1))
	disk.Inject(disktest.Fault{Kind: disktest.KindWrite, Path: segmentPath(1, 1), Err: syscall.EROFS})
	disk.Inject(disktest.Fault{Kind: disktest.KindRemove, Path: segmentPath(1, 2), Err: syscall.EROFS})
	sh.awaitReleased()
	sh.mu.Lock()
	sh.queued = true // hold the writer back, so that both go in one write
	sh.mu.Unlock()
	for i := range 2 {
		b := batchOf(1, 1000, int64(10+i))
		if err := sh.Submit(appendOf(b), b); err != nil {
			t.Fatal(err)
		}
	}
	sh.release()
	for _, a := range s.sink.wait(t, 2) {
		if a.Err == nil {
			t.Fatal("the write did not fail")
		}
	}
	if a := s.append(sh, batchOf(10, 16, 20)); a.Err != nil || a.BaseOffset != 1 {
		t.Fatalf("append: %+v", a)
	}
	again, _ := crashed(t, s, disk, disktest.CrashKeep)
	wantValues(t, again.shard(1, ShardConfig{}), 0, 11)
}

// A failed fsync is final: the append is not acknowledged, no later one is, and reads continue.
func TestK11SyncFailsOnce(t *testing.T) {
	disk := disktest.New(1)
	s := simStore(t, disk, nil)
	sh, other := s.shard(1, ShardConfig{FlushMessages: 1}), s.shard(2, ShardConfig{})
	if a := s.append(sh, batchOf(3, 100, 1)); a.Err != nil {
		t.Fatal(a.Err)
	}
	disk.Inject(disktest.Fault{Kind: disktest.KindSync, Path: segmentPath(1, 1)})
	if a := s.append(sh, batchOf(3, 100, 2)); !errors.Is(a.Err, ErrStorage) {
		t.Fatalf("append: %+v", a)
	}
	if s.Failed() == nil {
		t.Fatal("the store goes on")
	}
	for _, each := range []*Shard{sh, other} {
		b := batchOf(1, 10, 3)
		if err := each.Submit(appendOf(b), b); !errors.Is(err, ErrStorage) {
			t.Fatalf("submit: %v", err)
		}
	}
	wantValues(t, sh, 0, 3)
	if _, err := sh.DeleteRecords(2); !errors.Is(err, ErrStorage) {
		t.Fatalf("delete records: %v", err)
	}
	if err := s.Close(); err == nil {
		t.Fatal("close is silent about the failure")
	}
}

// The kernel reports a failed writeback to only one fsync. A concurrent fsync of the same file must not count as a success.
func TestSyncBesideOneThatFails(t *testing.T) {
	disk := disktest.New(1)
	s := simStore(t, disk, nil)
	sh, other := s.shard(1, ShardConfig{}), s.shard(2, ShardConfig{})
	s.append(sh, batchOf(5, 100, 1))
	s.append(other, batchOf(5, 100, 1))
	sh.SetConfig(withDefaults(ShardConfig{FlushMessages: 1}))
	slow := make(chan struct{})
	disk.Inject(disktest.Fault{Kind: disktest.KindSync, Path: segmentPath(1, 1)})
	disk.Inject(disktest.Fault{Kind: disktest.KindSync, Path: segmentPath(2, 1), Until: slow})
	syncs := disk.Count(disktest.KindSync)
	checkpoint := make(chan error, 1)
	go func() { checkpoint <- s.checkpointer.checkpointAll([]*Shard{sh, other}) }()
	eventually(t, "the checkpoint syncs", func() bool { return disk.Count(disktest.KindSync) == syncs+2 })
	b := batchOf(5, 100, 2)
	a := appendOf(b)
	if err := sh.Submit(a, b); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the append is synced", func() bool { return disk.Count(disktest.KindSync) == syncs+3 })
	close(slow)
	a = s.sink.wait(t, 1)[0]
	if !errors.Is(a.Err, ErrStorage) {
		t.Errorf("append: %+v", a)
	}
	if err := <-checkpoint; !errors.Is(err, ErrStorage) {
		t.Errorf("checkpoint: %v", err)
	}
}

func TestFailedSegmentCreation(t *testing.T) {
	disk := disktest.New(1)
	s := simStore(t, disk, nil)
	sh := s.shard(1, ShardConfig{SegmentBytes: 2000})
	for i := range 3 {
		disk.Inject(disktest.Fault{Kind: disktest.KindCreate, Path: ".msg", Err: syscall.ENOSPC})
		base := sh.State().LogEnd
		if a := s.append(sh, batchOf(10, 100, 1)); !errors.Is(a.Err, ErrStorage) {
			t.Fatalf("append %d: %+v", i, a)
		}
		if a := s.append(sh, batchOf(10, 100, 1)); a.Err != nil || a.BaseOffset != base {
			t.Fatalf("append %d again: %+v", i, a)
		}
	}
	wantValues(t, sh, 0, 30)
	again, _ := crashed(t, s, disk, disktest.CrashKeep)
	wantValues(t, again.shard(1, ShardConfig{}), 0, 30)
}

// A bundle spans several segments and a later part fails. The earlier parts are acknowledged.
func TestPartOfBundleFails(t *testing.T) {
	disk := disktest.New(1)
	s := simStore(t, disk, nil)
	sh := s.shard(1, ShardConfig{SegmentBytes: 1500})
	sh.awaitReleased()
	sh.mu.Lock()
	sh.queued = true
	sh.mu.Unlock()
	disk.Inject(disktest.Fault{Kind: disktest.KindWrite, Path: ondisk.SegmentName(2), After: 1, Err: syscall.EDQUOT}) // 0 is the header
	for i := range 5 {
		b := batchOf(10, 100, int64(i))
		if err := sh.Submit(appendOf(b), b); err != nil {
			t.Fatal(err)
		}
	}
	sh.release()
	good := 0
	for _, a := range s.sink.wait(t, 5) {
		if a.Err == nil {
			good++
		}
	}
	if good != 1 || sh.State().LogEnd != 10 {
		t.Fatalf("%d appends are good, %+v", good, sh.State())
	}
	for i := range 3 {
		if a := s.append(sh, batchOf(10, 100, 9)); a.Err != nil || a.BaseOffset != int64(10+10*i) {
			t.Fatalf("append: %+v", a)
		}
	}
	wantValues(t, sh, 0, 40)
	again, _ := crashed(t, s, disk, disktest.CrashKeep)
	wantValues(t, again.shard(1, ShardConfig{}), 0, 40)
}

// The disk fills up. Appends are refused before the index store runs out of space, and reads continue. Once there is space
// again, appends are accepted without a restart.
func TestK09DiskFull(t *testing.T) {
	disk := disktest.New(1)
	disk.SetCapacity(8 << 20)
	s := simStore(t, disk, func(o *Options) { o.ReserveBytes = 1 << 20 })
	sh := s.shard(1, ShardConfig{SegmentBytes: 1 << 20, FileDeleteDelay: -1})
	refused := 0
	for i := 0; refused < 3; i++ {
		b := batchOf(50, 1000, int64(i))
		a := appendOf(b)
		err := sh.Submit(a, b)
		if err == nil {
			err = s.sink.wait(t, 1)[0].Err
		}
		if err != nil {
			if !errors.Is(err, ErrStorage) {
				t.Fatal(err)
			}
			refused++
		}
		if i > 1000 {
			t.Fatal("the disk does not fill up")
		}
	}
	end := sh.State().LogEnd
	wantValues(t, sh, 0, end)
	if _, err := sh.DeleteRecords(end / 2); err != nil {
		t.Fatalf("making room: %v", err)
	}
	deadline := time.Now().Add(2 * time.Minute)
	for {
		b := batchOf(1, 100, 1)
		a := appendOf(b)
		err := sh.Submit(a, b)
		if err == nil {
			err = s.sink.wait(t, 1)[0].Err
		}
		if err == nil {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("appends are still refused: %v", err)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// While no file can be opened, nothing is fsynced and no append that needs an fsync is acknowledged. Both resume afterwards.
func TestSyncWaitsForFilesToOpen(t *testing.T) {
	disk := disktest.New(1)
	var text logText
	s := simStore(t, disk, func(o *Options) {
		o.FS, o.Logger = &fewFiles{FS: disk}, slog.New(slog.NewTextHandler(&text, nil))
	})
	few := s.opts.FS.(*fewFiles)
	sh := s.shard(1, ShardConfig{FlushMessages: 1})
	s.append(sh, batchOf(5, 100, 1))
	few.none.Store(true)
	fresh := s.shard(2, ShardConfig{FlushMessages: 1})
	b := batchOf(5, 100, 2)
	if err := fresh.Submit(appendOf(b), b); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the sync waits", func() bool { return text.has("no file can be opened") })
	wantValues(t, sh, 0, 5)
	if end := fresh.State().LogEnd; end != 0 || s.Failed() != nil {
		t.Errorf("log end %d, failed %v", end, s.Failed())
	}
	few.none.Store(false)
	if a := s.sink.wait(t, 1)[0]; a.Err != nil {
		t.Error(a.Err)
	}
	again, _ := crashed(t, s, disk, disktest.CrashDrop)
	wantValues(t, again.shard(2, ShardConfig{}), 0, 5)
}

// Regression: a deletion without a free file descriptor stopped all writes to the data directory. It must wait, as appends do.
func TestDeletionWithoutFilesToOpen(t *testing.T) {
	for what, do := range map[string]func(*testStore, *Shard) error{
		"retention": func(_ *testStore, sh *Shard) error { _, err := sh.DeleteRecords(15); return err },
		"drop":      func(s *testStore, sh *Shard) error { return s.DropShards(sh.id) },
	} {
		t.Run(what, func(t *testing.T) {
			few := &fewFiles{FS: disktest.New(1)}
			s := simStore(t, few.FS.(*disktest.Disk), func(o *Options) { o.FS = few })
			sh := s.shard(1, ShardConfig{SegmentBytes: 1000})
			for i := range 4 {
				s.append(sh, batchOf(5, 100, int64(i)))
			}
			if err := s.checkpointer.checkpointAll(s.all()); err != nil {
				t.Fatal(err)
			}
			few.none.Store(true)
			done := make(chan error, 1)
			go func() { done <- do(s, sh) }()
			eventually(t, "a directory is to be synced", func() bool { return few.asked.Load() > 0 })
			few.none.Store(false)
			if err := <-done; err != nil || s.Failed() != nil {
				t.Errorf("%v, %v", err, s.Failed())
			}
		})
	}
}

// fewFiles simulates a process that has run out of file descriptors.
type fewFiles struct {
	diskio.FS
	none  atomic.Bool
	asked atomic.Int64 // calls that failed
}

// SyncDir opens the directory.
func (f *fewFiles) SyncDir(path string) error {
	if f.none.Load() {
		f.asked.Add(1)
		return &fs.PathError{Op: "open", Path: path, Err: syscall.EMFILE}
	}
	return f.FS.SyncDir(path)
}

// waitingForRoom returns a store with ten records on a full disk, in which the deletion of five is waiting for space.
func waitingForRoom(t *testing.T) (*disktest.Disk, *testStore, *Shard, <-chan error) {
	disk := disktest.New(1)
	s := simStore(t, disk, nil)
	sh := s.shard(1, ShardConfig{})
	s.append(sh, batchOf(10, 100, 1))
	disk.SetCapacity(disk.Used())
	done := make(chan error, 1)
	go func() { _, err := sh.DeleteRecords(5); done <- err }()
	for s.Waiting() == nil {
		select {
		case err := <-done:
			t.Fatalf("not waiting: %v", err)
		case <-time.After(time.Millisecond):
		}
	}
	return disk, s, sh, done
}

// A disk without any space left stops the index store too, which waits.
func TestK09IndexStoreWaitsForSpace(t *testing.T) {
	disk, _, sh, done := waitingForRoom(t)
	wantValues(t, sh, 0, 10)
	disk.SetCapacity(0)
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	wantValues(t, sh, 5, 10)
}

// A stop on a full disk aborts operations that wait for space, and the next start finds everything that was acknowledged.
func TestCloseDoesNotWaitForRoom(t *testing.T) {
	disk, s, _, done := waitingForRoom(t)
	if err := s.Close(); err == nil {
		t.Error("close is silent about it")
	}
	if err := <-done; err == nil {
		t.Error("deletion of records: no error")
	}
	disk.SetCapacity(0)
	again := simStore(t, disk.Crash(disktest.CrashKeep), nil)
	if again.Clean() {
		t.Error("a clean stop")
	}
	sh := again.shard(1, ShardConfig{})
	wantValues(t, sh, sh.State().LogStart, 10)
}

// A start that is cancelled while it waits for space does not treat the index store as damaged.
func TestStartThatWaitsForRoomKeepsTheIndex(t *testing.T) {
	disk := disktest.New(1)
	s := simStore(t, disk, nil)
	s.append(s.shard(1, ShardConfig{}), batchOf(10, 100, 1))
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	disk.SetCapacity(disk.Used())
	ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer cancel()
	o := s.opts
	if again, err := Open(ctx, o); err == nil {
		again.Close()
		t.Fatal("started on a full disk")
	}
	names, err := disk.List(o.Dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if strings.HasPrefix(name, indexstore.DamagedName) {
			t.Errorf("%s was set aside", name)
		}
	}
}

// A start can also be cancelled while its recovery waits for space.
func TestRecoveryThatWaitsForRoomCanBeEnded(t *testing.T) {
	disk := disktest.New(1)
	s := simStore(t, disk, nil)
	sh := s.shard(1, ShardConfig{SegmentBytes: 1000})
	for i := range 4 {
		s.append(sh, batchOf(5, 100, int64(i)))
	}
	disk.Cut()
	s.Close()
	disk = disk.Crash(disktest.CrashKeep)
	if err := disk.FlipBit(segmentPath(1, 2), 300, 1, false); err != nil { // later segments are set aside, which needs a commit
		t.Fatal(err)
	}
	disk.Inject(disktest.Fault{Kind: disktest.KindWrite, Path: ".log", Err: syscall.ENOSPC, Times: -1})
	o := s.opts
	o.FS, o.IndexFS = disk, disk.PebbleFS()
	var waiting atomic.Pointer[func() error]
	o.Watch = func(w func() error) { waiting.Store(&w) }
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() {
		again, err := Open(ctx, o)
		if err == nil {
			again.Close()
		}
		done <- err
	}()
	eventually(t, "the start waits", func() bool { w := waiting.Load(); return w != nil && (*w)() != nil })
	cancel()
	select {
	case err := <-done:
		if !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	case <-time.After(2 * time.Minute):
		disk.ClearFaults()
		t.Fatal("it goes on waiting")
	}
}

// An index store that cannot be read for lack of file descriptors is not treated as damaged.
func TestStartWithoutFilesKeepsTheIndex(t *testing.T) {
	disk := disktest.New(1)
	for range 3 {
		s := simStore(t, disk, nil)
		s.append(s.shard(1, ShardConfig{}), batchOf(10, 100, 1))
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
	disk.Inject(disktest.Fault{Kind: disktest.KindOpen, Path: ".sst", Err: syscall.EMFILE, Times: -1})
	err := tryOpen(disk)
	names, listErr := disk.List("/data")
	if listErr != nil || !errors.Is(err, syscall.EMFILE) {
		t.Errorf("%v, %v", err, listErr)
	}
	for _, name := range names {
		if strings.HasPrefix(name, indexstore.DamagedName) {
			t.Errorf("%s was set aside", name)
		}
	}
}

// Regression: a brief shortage of file descriptors or memory during a start quarantined the shard until the next start.
func TestStartWaitsForFilesAndMemory(t *testing.T) {
	for what, fault := range map[string]disktest.Fault{
		"segment": {Kind: disktest.KindOpen, Path: segmentPath(1, 1), Err: syscall.EMFILE, Times: 2},
		"mapping": {Kind: disktest.KindMap, Path: segmentPath(1, 1), Err: syscall.ENOMEM, Times: 2},
		"list":    {Kind: disktest.KindList, Path: testID(1).String(), Err: syscall.ENFILE, Times: 2},
	} {
		disk := disktest.New(1)
		s := simStore(t, disk, nil)
		s.append(s.shard(1, ShardConfig{}), batchOf(10, 100, 1))
		disk.Cut()
		disk = disk.Crash(disktest.CrashKeep)
		disk.Inject(fault)
		s = simStore(t, disk, nil)
		if st := s.shard(1, ShardConfig{}).State(); st.Quarantined || st.LogEnd != 10 {
			t.Errorf("%s: %+v", what, st)
		}
	}
}

// The index store's own write errors stop the store like a failed fsync.
func TestIndexStoreSyncFails(t *testing.T) {
	disk := disktest.New(1)
	s := simStore(t, disk, nil)
	sh := s.shard(1, ShardConfig{})
	s.append(sh, batchOf(10, 100, 1))
	disk.Inject(disktest.Fault{Kind: disktest.KindSync, Path: "/data/index", Times: -1})
	if _, err := sh.DeleteRecords(5); !errors.Is(err, ErrStorage) {
		t.Fatalf("delete records: %v", err)
	}
	if s.Failed() == nil {
		t.Fatal("the store goes on")
	}
	wantValues(t, sh, 0, 10)
	disk.ClearFaults()
	if err := s.Close(); err == nil {
		t.Fatal("close is silent about the failure")
	}
	again := simStore(t, disk.Crash(disktest.CrashKeep), nil)
	if again.Clean() {
		t.Fatal("a clean stop")
	}
	wantValues(t, again.shard(1, ShardConfig{}), again.shard(1, ShardConfig{}).State().LogStart, 10)
}

func TestK23SecondStore(t *testing.T) {
	o := testOptions(t, t.TempDir())
	s := openTest(t, o)
	if _, err := Open(context.Background(), o); err == nil || !strings.Contains(err.Error(), "in use") {
		t.Fatalf("second store: %v", err)
	}
	if a := s.append(s.shard(1, ShardConfig{}), batchOf(1, 10, 1)); a.Err != nil {
		t.Fatal(a.Err)
	}
}

var _ = fmt.Sprint
