package engine

import (
	"errors"
	"testing"

	"millrace/diskio/disktest"
	"millrace/engine/ondisk"
)

// rewriteUnchanged replaces the segment that holds offset by its next generation, with the same appends.
func (sh *Shard) rewriteUnchanged(offset int64) error {
	list := sh.list.Load()
	s := list.segments[list.find(offset)]
	return s.rewriteFrom(s.base, s.diskBytes(), nil /* patch */)
}

// wantCompactedUpTo checks how far the log counts as changed by compaction, also after a power cut.
func (r *testReplica) wantCompactedUpTo(want int64) {
	r.t.Helper()
	for _, when := range []string{"at once", "after a restart"} {
		if got := r.CompactionProgress().End; got != want {
			r.t.Fatalf("%s the log counts as compacted up to %d, want %d", when, got, want)
		}
		r.restart(disktest.CrashMix)
	}
}

// repairWithoutFile removes the file of the active segment, which only a rewrite can repair.
func (r *testReplica) repairWithoutFile(donor *testReplica) {
	s := r.list.Load().active()
	r.s.handles.forget(s)
	r.must(errors.Join(r.disk.Remove(s.path), r.Reader().VerifyAll()))
	r.must(r.repairAll(donor))
}

func TestRepairedSegmentIsNotCompacted(t *testing.T) {
	leader, r, log := filledPair(t, ShardConfig{})
	r.repairWithoutFile(leader)
	r.wantCompactedUpTo(0)
	r.must(r.rewriteUnchanged(0))
	r.wantCompactedUpTo(0)
	wantLog(t, r.Shard, log)
}

func TestSegmentFromACompactedDonorIsCompacted(t *testing.T) {
	leader, r := newPair(t, ShardConfig{CleanupCompact: true})
	leader.put("a=1", "b=1")
	leader.put("a=2")
	r.catchUp(leader)
	r.must(r.s.checkpointer.checkpointAll(r.s.all()))
	leader.compact()

	r.repairWithoutFile(leader)
	r.wantCompactedUpTo(3)
	r.must(r.rewriteUnchanged(0))
	r.wantCompactedUpTo(3)
	wantLog(t, r.Shard, "1:b=1 2:a=2")
}

func TestRewrittenSegmentWithoutProofIsCompacted(t *testing.T) {
	f := func(name string, change func(header []byte, m ondisk.SegmentMeta, r *testReplica)) {
		t.Run(name, func(t *testing.T) {
			_, r, log := filledPair(t, ShardConfig{})
			roll(r.Shard)
			r.must(r.rewriteUnchanged(0))
			s := r.list.Load().segments[0]
			b, err := ondisk.ReadFile(r.disk, s.path, 1<<20)
			r.must(err)
			change(b, s.meta(), r)
			r.must(ondisk.ReplaceFile(r.disk, s.path, b, true))

			r.restart(disktest.CrashKeep)
			r.wantCompactedUpTo(12)
			wantLog(t, r.Shard, log)
		})
	}
	f("of an earlier release", func(header []byte, m ondisk.SegmentMeta, r *testReplica) {
		m.Uncompacted = false
		copy(header, segmentHeaderOf(r.id, &m))
	})
	f("with a damaged header", func(header []byte, _ ondisk.SegmentMeta, _ *testReplica) { header[100] ^= 1 })
}

func TestBackupReplacesARewrittenSegmentUnlessThatIsCompacted(t *testing.T) {
	for _, compacted := range []bool{false, true} {
		_, r, log := filledPair(t, ShardConfig{CleanupCompact: compacted})
		first := r.list.Load().active()
		backup, err := ondisk.ReadFile(r.disk, first.path, 1<<20)
		r.must(err)
		if compacted {
			r.Lead(9, Unreplicated)
			r.put("a0=z")
			r.compact()
		} else {
			roll(r.Shard)
			r.must(r.rewriteUnchanged(0))
		}

		rewritten := r.list.Load().segments[0].path
		r.flip(2, inRecords)
		r.must(ondisk.ReplaceFile(r.disk, first.path, backup, true))
		r.restart(disktest.CrashKeep)
		if _, err := r.disk.Crash(disktest.CrashDrop).Size(rewritten); (err == nil) != compacted {
			t.Fatalf("compacted: %t, and after a power cut the rewritten file has the error %v", compacted, err)
		}
		if used := r.list.Load().segments[0].path == first.path; used == compacted {
			t.Fatalf("compacted: %t, and the backup is used: %t", compacted, used)
		}
		if !compacted {
			r.restart(disktest.CrashMix)
			wantLog(t, r.Shard, log)
		}
	}
}
