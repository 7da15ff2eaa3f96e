package engine

import (
	"errors"
	"slices"
	"testing"

	"millrace/diskio/disktest"
	"millrace/engine/evidence"
	"millrace/engine/ondisk"
)

// overwrite durably changes bytes of the active segment.
func (r *testReplica) overwrite(position int64) {
	f, err := r.disk.Open(r.list.Load().active().path)
	r.must(err)
	_, err = f.WriteAt([]byte("junk"), position)
	r.must(errors.Join(err, f.Sync(), f.Close()))
}

func TestEvidenceHoldsUntilRegistration(t *testing.T) {
	const killed, powerCut = disktest.CrashKeep, disktest.CrashTear
	f := func(name string, want evidence.Level, event func(*testReplica)) {
		t.Run(name, func(t *testing.T) {
			r := newReplica(t, 1, ShardConfig{})
			r.must(r.s.Registered(5))
			r.Lead(0, 0)
			r.put("a=1")
			event(r)
			for i, stop := range []func(){func() { r.crash(killed) }, func() { r.must(r.s.Close()); r.boots++ }, func() {}} {
				r.open()
				if r.s.Evidence(r.id, 5) != want || r.s.Evidence(r.id, 4) != evidence.Lost {
					t.Fatalf("start %d: evidence %d, want %d", i, r.s.Evidence(r.id, 5), want)
				}
				stop()
			}
			r.must(r.s.Registered(6))
			if r.Fault() != nil {
				r.must(r.Reset(0))
			}
			r.restart(killed)
			if r.s.Evidence(r.id, 6) != evidence.Intact {
				t.Fatal("not intact after registration and a kill")
			}
		})
	}
	f("clean stop and reboot", evidence.Intact, func(r *testReplica) { r.must(r.s.Close()); r.crash(powerCut) })
	f("kill", evidence.Intact, func(r *testReplica) { r.crash(killed) })
	f("kill in a write", evidence.Intact, func(r *testReplica) { r.crash(killed); r.overwrite(r.Reader().LogBytes()) })
	f("power cut", evidence.Synced, func(r *testReplica) { r.crash(powerCut) })
	f("power cut in a write", evidence.Synced, func(r *testReplica) { r.crash(killed); r.overwrite(260); r.boots++ })
	f("wiped", evidence.Lost, func(r *testReplica) { r.crash(killed); r.disk = disktest.New(1) })
	f("damaged tail", evidence.Lost, func(r *testReplica) { r.crash(killed); r.overwrite(260) })
	f("damaged segment header", evidence.Lost, func(r *testReplica) { r.crash(killed); r.overwrite(8) })
	f("damage that can be repaired", evidence.Intact, func(r *testReplica) { r.overwrite(260); r.Reader().Verify(0); r.must(r.s.Close()) })
	f("unrepairable", evidence.Lost, func(r *testReplica) { r.MarkUnrepairable(1, ErrUnfitCopy); r.must(r.s.Close()) })
	f("shard removed", evidence.Lost, func(r *testReplica) { r.must(r.s.Close()); r.must(r.disk.RemoveAll(r.dir)) })
	f("new shard removed", evidence.Lost, func(r *testReplica) { r.crash(killed); r.must(r.disk.RemoveAll(r.dir)) })
	f("new segment removed", evidence.Lost, func(r *testReplica) { r.crash(killed); r.must(r.disk.Remove(r.active.path)) })
	f("index store removed", evidence.Lost, func(r *testReplica) { r.must(r.s.Close()); r.must(r.disk.RemoveAll("/data/index")) })
	f("failed disk and a torn segment header", evidence.Lost, func(r *testReplica) { r.s.evidence.Revoke(); r.crash(killed); r.overwrite(8) })
	f("failed fsync", evidence.Lost, func(r *testReplica) {
		r.disk.Inject(disktest.Fault{Kind: disktest.KindSync, Path: ".msg"})
		r.s.Close()
		r.crash(killed)
	})
}

func TestKillDuringAResetIsNoLoss(t *testing.T) {
	for n, finished := int64(0), false; !finished; n++ {
		r := newReplica(t, 1, ShardConfig{})
		r.must(r.s.Registered(5))
		r.Lead(0, 0)
		r.put("a=1")
		r.disk.CutAfter(n)
		finished = r.Reset(7) == nil
		r.restart(disktest.CrashKeep)
		if got := r.s.Evidence(r.id, 5); got != evidence.Intact {
			t.Fatalf("killed after %d operations: evidence %d", n, got)
		}
	}
}

func TestResetShardStillHasALog(t *testing.T) {
	f := func(name string, want bool, event func(*testReplica)) {
		t.Run(name, func(t *testing.T) {
			r := newReplica(t, 1, ShardConfig{})
			r.Lead(0, Unreplicated)
			r.put("a=1")
			r.put("b=2")
			event(r)
			r.open()
			if r.HasFiles() || r.HasLog() != want {
				t.Fatalf("files: %v, log: %v", r.HasFiles(), r.HasLog())
			}
		})
	}
	f("reset to an offset", true, func(r *testReplica) { r.must(r.Reset(300)); r.crash(disktest.CrashTear) })
	f("reset to zero", false, func(r *testReplica) { r.must(r.Reset(0)); r.crash(disktest.CrashTear) })
	f("wiped", false, func(r *testReplica) { r.crash(disktest.CrashKeep); r.disk = disktest.New(1) })
	f("shard removed", false, func(r *testReplica) {
		_, err := r.DeleteRecords(1)
		r.must(errors.Join(err, r.s.Close(), r.disk.RemoveAll(r.dir)))
	})
}

func TestBrokerAloneWritesNoEvidence(t *testing.T) {
	r := newReplica(t, 1, ShardConfig{})
	r.Lead(0, Unreplicated)
	r.put("a=1")
	r.overwrite(260)
	r.Reader().Verify(0)
	r.restart(disktest.CrashKeep)
	if names, _ := r.disk.List("/data"); slices.Contains(names, ondisk.EvidenceName) || slices.Contains(names, "written") {
		t.Fatal(names)
	}
}

func TestLostFirstSegmentIsFoundAtEveryStart(t *testing.T) {
	leader, r := newPair(t, ShardConfig{SegmentBytes: 1})
	r.must(r.s.Registered(5))
	for range 3 {
		leader.put("a=1")
		r.catchUp(leader)
	}
	r.must(errors.Join(r.s.Close(), r.disk.Remove(r.list.Load().segments[0].path), r.disk.RemoveAll("/data/index")))
	for start := range int64(2) {
		r.open()
		if !errors.Is(r.Fault(), ErrCorrupt) {
			t.Fatalf("start %d: no fault with %+v", start, r.State())
		}
		r.must(errors.Join(r.s.Registered(6+start), r.s.Close()))
	}
}
