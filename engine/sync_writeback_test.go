package engine

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine/iosched"
	"millrace/internal/hotpath"
)

func TestWritebackKeepsUpWithOneBusySegment(t *testing.T) {
	s := simStore(t, disktest.New(1), func(o *Options) { o.Thresholds = smallPieces() })
	sh := s.shard(1, ShardConfig{})
	for i := range int64(100) {
		s.append(sh, batchOf(1, 100_000, i))
	}
	eventually(t, "little stays dirty", func() bool {
		s.append(sh, batchOf(1, 20, 0))
		return s.metrics.WritebackBytes.Load() > 9_000_000
	})
	if err := s.Close(); err != nil || s.metrics.DirtyBytes.Load() != 0 {
		t.Errorf("closed with %d dirty bytes: %v", s.metrics.DirtyBytes.Load(), err)
	}
}

func TestWritebackStartsWhenDirtyPagesPileUp(t *testing.T) {
	s := simStore(t, disktest.New(1), func(o *Options) { o.DirtyBytesMax = 1 << 20 })
	for i, sh := range openShards(s, 4) {
		if s.metrics.WritebackBytes.Load() != 0 {
			t.Fatalf("writeback after %d shards", i)
		}
		s.append(sh, batchOf(1, 300<<10, 1))
	}
	eventually(t, "writeback", func() bool { return s.metrics.WritebackBytes.Load() == 256<<10 })
}

// The kernel reports a writeback error once. An fsync that succeeds beside the wait that got it must not count.
func TestFsyncBesideAFailingWritebackFails(t *testing.T) {
	disk, entered, fail := disktest.New(1), make(chan struct{}, 1), make(chan struct{})
	s := simStore(t, disk, func(o *Options) { o.Thresholds = smallPieces() })
	sh := s.shard(1, ShardConfig{})
	disk.Inject(disktest.Fault{Kind: disktest.KindWriteBack, Times: -1})
	disk.Before(func(k disktest.Kind, _ string) {
		if k == disktest.KindWriteBack {
			signal(entered)
			<-fail
		}
	})
	s.append(sh, batchOf(1, 600_000, 1))
	<-entered
	result := make(chan error, 1)
	go func() { result <- s.checkpointer.checkpointAll([]*Shard{sh}) }()
	eventually(t, "the fsync has returned", func() bool {
		s.syncEnded.L.Lock()
		defer s.syncEnded.L.Unlock()
		return sh.list.Load().active().syncers > 0 || len(result) > 0
	})
	close(fail)
	if err := <-result; !errors.Is(err, ErrStorage) {
		t.Errorf("the checkpoint returns %v", err)
	}
	eventually(t, "the next start is told", s.syncFailed)
}

// The fsync would succeed, since the wait for the writeback has consumed the error.
func TestCommitOnASaturatedDiskWritesBackFirstAndFailsWithThat(t *testing.T) {
	for took, want := range map[time.Duration]error{20 * time.Millisecond: nil, 100 * time.Millisecond: ErrStorage} {
		onVirtualTime(t, nil, func(t *testing.T, s *testStore, disk *disktest.Disk) {
			all := openShards(s, 2*len(s.committers)+1)
			submit := func(sh *Shard) {
				b := batchOf(1, 100_000, 1)
				a := appendOf(b)
				a.Durable = true
				if err := sh.Submit(a, b); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
			}

			// Two shards of one committer queue up behind its first commit.
			byCommitter := map[*groupCommitter][]*Shard{}
			var three []*Shard
			for _, sh := range all {
				y := sh.committer()
				if byCommitter[y] = append(byCommitter[y], sh); len(byCommitter[y]) == 3 {
					three = byCommitter[y]
				}
			}
			thaw := make(chan struct{})
			disk.Before(func(k disktest.Kind, _ string) {
				if k == disktest.KindSync {
					<-thaw
				}
			})
			disk.Inject(disktest.Fault{Kind: disktest.KindWriteBack, Times: -1})
			for _, sh := range three {
				submit(sh)
			}
			time.AfterFunc(took, func() { close(thaw) })

			for _, a := range s.sink.wait(t, 3)[1:] {
				if !errors.Is(a.Err, want) {
					t.Errorf("after a commit of %v: got %v, want %v", took, a.Err, want)
				}
			}
		})
	}
}

// onVirtualTime runs a test with a store on a simulated disk.
func onVirtualTime(t *testing.T, change func(*Options), test func(*testing.T, *testStore, *disktest.Disk)) {
	synctest.Test(t, func(t *testing.T) {
		disk := disktest.New(1)
		s := simStore(t, disk, change)
		test(t, s, disk)
	})
}

func TestReadsPassAWritebackThatHangs(t *testing.T) {
	onVirtualTime(t, func(o *Options) { o.Thresholds = smallPieces() }, func(t *testing.T, s *testStore, disk *disktest.Disk) {
		thaw := make(chan struct{})
		defer close(thaw)
		disk.Inject(disktest.Fault{Kind: disktest.KindWriteBack, Times: -1, Until: thaw})
		s.append(s.shard(1, ShardConfig{}), batchOf(40, 100_000, 1))
		synctest.Wait()
		began := time.Now()
		s.GiveWay(256 << 10)
		if waited := time.Since(began); waited == 0 || waited > writebackWorkers*iosched.Patience {
			t.Errorf("a read has waited for %v", waited)
		}
	})
}

func TestCheckpointsArePacedAndMeetTheirInterval(t *testing.T) {
	const shards, interval = 200, 20 * time.Second
	onVirtualTime(t, func(o *Options) { o.CheckpointInterval = interval }, func(t *testing.T, s *testStore, disk *disktest.Disk) {
		began, all := time.Now(), openShards(s, shards)
		disk.Before(func(k disktest.Kind, _ string) {
			if k == disktest.KindSync {
				time.Sleep(time.Millisecond) // An fsync takes this long on virtual time.
			}
		})
		burst := int64(0)
		for before := int64(0); time.Since(began) < interval; before = s.metrics.Syncs.Load() {
			s.append(all[0], batchOf(1, 20, 0))
			time.Sleep(100 * time.Millisecond) // The fsyncs are counted per window of virtual time.
			burst = max(burst, s.metrics.Syncs.Load()-before)
		}
		if done := s.metrics.Checkpoints.Load(); done < shards || burst > 35 {
			t.Errorf("%d of %d checkpoints are in time, with up to %d fsyncs in 100 ms", done, shards, burst)
		}
		disk.Before(nil)
	})
}

func smallPieces() hotpath.Thresholds {
	t := hotpath.Defaults()
	t.DiskPieceMax = t.DiskPieceMin
	return t
}

func TestSaturatedDiskHoldsBackOnlyBusyShards(t *testing.T) {
	onVirtualTime(t, func(o *Options) { o.Thresholds = smallPieces() }, func(t *testing.T, s *testStore, disk *disktest.Disk) {
		thaw := make(chan struct{})
		disk.Inject(disktest.Fault{Kind: disktest.KindWriteBack, Times: -1, Until: thaw})
		busy, light := s.shard(1, ShardConfig{}), s.shard(2, ShardConfig{})
		took := func(sh *Shard, records int) time.Duration {
			synctest.Wait()
			began := time.Now()
			s.append(sh, batchOf(records, 100_000, 1))
			return time.Since(began)
		}
		took(busy, 200)
		took(busy, 200)
		s.throttle.mu.Lock()
		for i := range time.Duration(2) { // The kernel has paused the writers for two seconds.
			at := s.io.Now() + (i+1)*time.Second
			paused := iosched.WriteSample{At: at, Paused: at, Lagging: true}
			s.throttle.limited.Store(s.throttle.rule.Update(paused, 0))
		}
		s.throttle.mu.Unlock()
		if d := took(light, 1) + took(busy, 1); d != iosched.Patience {
			t.Errorf("with writeback that hangs, a light and a busy shard have waited for %v", d)
		}
		time.AfterFunc(20*time.Millisecond, func() { close(thaw) })
		if d := took(busy, 1); d < 20*time.Millisecond || d > 30*time.Millisecond {
			t.Errorf("with writeback that resumes after 20 ms, a busy shard has waited for %v", d)
		}
	})
}

func TestBurstEndsAtItsLimitWithoutAPauseOfTheKernel(t *testing.T) {
	const burstBytes, batchBytes = 4 << 20, 2_000_000
	confine := func(o *Options) {
		o.Thresholds = smallPieces()
		o.DirtyBytesMax = 3 << 20
		o.BurstBytesMax = burstBytes
	}
	onVirtualTime(t, confine, func(t *testing.T, s *testStore, disk *disktest.Disk) {
		disk.Before(func(k disktest.Kind, _ string) {
			if k == disktest.KindWriteBack {
				time.Sleep(300 * time.Millisecond) // On virtual time, a batch takes longer than iosched.Patience.
			}
		})
		defer disk.Before(nil)

		busy, light := s.shard(1, ShardConfig{}), s.shard(2, ShardConfig{})
		for range 10 {
			s.append(busy, batchOf(20, batchBytes/20, 1))
			synctest.Wait()

			// The metric may count a write twice until the next piece is written back, so the segment itself is asked.
			active := busy.list.Load().active()
			if dirty := active.written.Load() - active.writtenBack.Load(); dirty > burstBytes+batchBytes*3/2 {
				t.Fatalf("%d bytes are dirty", dirty)
			}

			began := time.Now()
			s.append(light, batchOf(1, 100, 1))
			if waited := time.Since(began); waited > 0 {
				t.Fatalf("a light shard has waited for %v", waited)
			}
		}
	})
}

func TestDeletionDoesNotWaitForTheWritebackOfEveryShard(t *testing.T) {
	onVirtualTime(t, func(o *Options) { o.Thresholds = smallPieces() }, func(t *testing.T, s *testStore, disk *disktest.Disk) {
		disk.Before(func(k disktest.Kind, _ string) {
			if k == disktest.KindWriteBack {
				time.Sleep(300 * time.Millisecond) // A piece takes this long on virtual time.
			}
		})
		all := openShards(s, 48)
		for _, sh := range all {
			s.append(sh, batchOf(20, 100_000, 1))
		}
		began := time.Now()
		if err := s.checkpointer.checkpointForDeletion(all); err != nil || time.Since(began) > 2*deletionPatience {
			t.Errorf("the checkpoint has taken %v: %v", time.Since(began), err)
		}
		disk.Before(nil)
	})
}
