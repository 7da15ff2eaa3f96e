package engine

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"millrace/diskio"
	"millrace/diskio/disktest"
	"millrace/engine/evidence"
	"millrace/engine/inspect"
	"millrace/engine/ondisk"
)

func valueOfSize(n int) string { return "k=" + strings.Repeat("v", n) }

// paddedReplica returns a leader whose log has two records followed by about 60 KiB of padding.
func paddedReplica(t *testing.T, seed uint64) *testReplica {
	r := newReplica(t, seed, ShardConfig{})
	r.must(r.s.Registered(5))
	r.Lead(0, Unreplicated)
	r.put(valueOfSize(ondisk.PaddingFrom - 5000))
	r.s.preallocator.serve(r.active)
	r.put(valueOfSize(8000))
	if size, _ := r.disk.Size(r.active.path); size != ondisk.PaddingFrom+ondisk.PaddingBytes {
		t.Fatalf("the segment has %d bytes", size)
	}
	return r
}

func inspectDamage(fsys diskio.FS) error {
	return inspect.Walk("/data", fsys, &inspect.Visitor{Damage: func(d *inspect.Corruption) error { return d }})
}

func TestPaddingIsNotTakenForDamage(t *testing.T) {
	f := func(name string, want evidence.Level, records int, event func(*testReplica)) {
		t.Run(name, func(t *testing.T) {
			r := paddedReplica(t, 1)
			event(r)
			r.crash(disktest.CrashKeep)
			r.open()
			if r.s.Evidence(r.id, 5) != want {
				t.Errorf("evidence %d, want %d", r.s.Evidence(r.id, 5), want)
			}
			r.Lead(1, Unreplicated)
			r.put("a=1")
			r.restart(disktest.CrashKeep)
			if r.State().LogEnd != int64(records)+1 {
				t.Errorf("%+v, want %d records and one more", r.State(), records)
			}
		})
	}
	f("kill", evidence.Intact, 2, func(*testReplica) {})
	f("sealed", evidence.Intact, 2, func(r *testReplica) { roll(r.Shard); r.must(inspectDamage(r.disk)) })
	f("kill between a roll and its write", evidence.Intact, 2, func(r *testReplica) { r.must(r.Shard.roll(3, 0)) })
	f("kill in a write beyond the padding", evidence.Intact, 2, func(r *testReplica) {
		r.put(valueOfSize(100_000))
		content, err := ondisk.ReadFile(r.disk, r.active.path, 2*ondisk.PaddingFrom)
		r.must(err)
		r.must(ondisk.ReplaceFile(r.disk, r.active.path, content[:ondisk.PaddingFrom+ondisk.PaddingBytes], true /* durable */))
	})
	f("kill in a write inside the padding", evidence.Lost, 2, func(r *testReplica) {
		r.put(valueOfSize(20_000))
		file, err := r.disk.Open(r.active.path)
		r.must(err)
		_, err = file.WriteAt(make([]byte, 20_000), ondisk.PaddingFrom+8192)
		r.must(errors.Join(err, file.Close(), inspectDamage(r.disk)))
	})
	f("full disk", evidence.Intact, 3, func(r *testReplica) {
		r.disk.Inject(disktest.Fault{Kind: disktest.KindWrite, Path: ".msg", Err: syscall.ENOSPC, WrittenBytes: 100})
		b := batchOf(1, 70_000, 0)
		if r.s.append(r.Shard, b).Err == nil {
			r.t.Fatal("the write did not fail")
		}
		r.must(errors.Join(r.s.append(r.Shard, b).Err, inspectDamage(r.disk)))
	})
	f("damage before the padding", evidence.Lost, 1, func(r *testReplica) {
		r.overwrite(r.Reader().LogBytes() - 10)
		if inspectDamage(r.disk) == nil {
			r.t.Error("inspect finds nothing")
		}
	})
}

func TestWrongBitInAnAppendThatEndsInZerosLeavesAReplicaInDoubt(t *testing.T) {
	for _, rolled := range []bool{false, true} {
		r := paddedReplica(t, 1)
		from := r.Reader().LogBytes()
		r.put(valueOfSize(1000) + string(make([]byte, 20_000)))
		r.overwrite(from + 500)
		if rolled {
			r.must(r.Shard.roll(3, 0))
		}
		r.crash(disktest.CrashKeep)
		r.open()
		if level := r.s.Evidence(r.id, 5); level != evidence.Lost || r.State().LogEnd != 2 {
			t.Errorf("rolled %v: evidence %d with %+v", rolled, level, r.State())
		}
		if findings := r.s.RecoveryFindings(); len(findings) > 0 {
			t.Errorf("rolled %v: an alarm for what a kill can cause: %v", rolled, findings)
		}

		r.must(r.s.Registered(6))
		r.crash(disktest.CrashKeep)
		r.open()
		if level := r.s.Evidence(r.id, 6); level != evidence.Intact {
			t.Errorf("rolled %v: evidence %d after the next kill", rolled, level)
		}
	}
}

func TestCleanStartTrustsPaddingButNotJunk(t *testing.T) {
	for _, junk := range []bool{false, true} {
		r := paddedReplica(t, 1)
		r.must(r.s.Close())
		if junk {
			r.overwrite(r.Reader().LogBytes() + 9000)
		}
		r.open()
		if scanned := r.list.Load().segments[0].inherited.Load(); scanned != junk {
			t.Errorf("junk %v: scanned %v", junk, scanned)
		}
	}
}

func TestPowerCutOverPaddingKeepsSyncedRecords(t *testing.T) {
	for seed, mode := range disktest.CrashModes() {
		t.Run(fmt.Sprint(mode), func(t *testing.T) {
			r := paddedReplica(t, uint64(seed))
			r.must(r.s.checkpointer.checkpointAll([]*Shard{r.Shard}))
			for range 5 {
				r.put(valueOfSize(20_000))
			}
			r.restart(mode)
			r.Lead(1, Unreplicated)
			end := r.put("a=1").LastOffset + 1
			r.restart(disktest.CrashKeep)
			r.Lead(2, Unreplicated)
			if got := len(readAll(t, r.Shard, 0, 1<<20)); end < 3 || int64(got) != end {
				t.Errorf("%d records of %d", got, end)
			}
		})
	}
}

func TestNoPaddingSoonAfterAnAppendThatWaitsForAnFsync(t *testing.T) {
	r := paddedReplica(t, 1)
	padded := func() bool {
		size, _ := r.disk.Size(r.active.path)
		return size > r.Reader().LogBytes()
	}

	b := batchOf(1, 70_000, 0)
	a := appendOf(b)
	a.Durable = true
	r.must(r.Submit(a, b))
	r.must(r.s.sink.wait(t, 1)[0].Err)
	if r.put(valueOfSize(70_000)); padded() {
		t.Error("the next append is padded")
	}

	r.put(valueOfSize(unpaddedBytes))
	r.s.preallocator.serve(r.active)
	if r.put(valueOfSize(70_000)); !padded() {
		t.Error("a later append is not padded")
	}
}

func TestNoPaddingSoonAfterAWaitForWriteback(t *testing.T) {
	confine := func(o *Options) {
		o.Thresholds = smallPieces()
		o.DirtyBytesMax = 3 << 20
		o.BurstBytesMax = 4 << 20
	}
	onVirtualTime(t, confine, func(t *testing.T, s *testStore, disk *disktest.Disk) {
		thaw := make(chan struct{})
		disk.Inject(disktest.Fault{Kind: disktest.KindWriteBack, Times: -1, Until: thaw})
		sh := s.shard(1, ShardConfig{})
		padded := func(records int) bool {
			s.append(sh, batchOf(records, 100_000, 1))
			synctest.Wait()
			size, _ := disk.Size(sh.list.Load().active().path)
			return size > sh.Reader().LogBytes()
		}

		padded(20)
		if !padded(1) {
			t.Error("an append that has not waited is not padded")
		}
		padded(80) // The burst is spent, however many pieces writeback has taken.
		if padded(1) || s.metrics.ThrottledWrites.Load() != 1 {
			t.Errorf("after %d waits, an append is padded", s.metrics.ThrottledWrites.Load())
		}

		close(thaw)
		synctest.Wait()
		padded(unpaddedBytes/100_000 + 1)
		if !padded(1) {
			t.Error("a later append is not padded")
		}
	})
}
