package engine

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine/ondisk"
)

func (r *testReplica) putAt(timestamp int64) {
	b := batchOf(1, 16, r.State().LogEnd)
	b.timestamp, b.keyed = timestamp, true
	r.must(r.s.append(r.Shard, b).Err)
}

// keepsAfter lets time pass, applies retention, and reports whether an offset is still there.
func (r *testReplica) keepsAfter(passed time.Duration, offset int64) bool {
	r.late.Add(int64(passed))
	r.must(r.retain(r.s.nowMillis(), true))
	return r.State().LogStart <= offset
}

func TestK16RecordWithoutATimestampStaysForItsRetention(t *testing.T) {
	intact := func([]*segment) {}
	events := map[string]func(r, other *testReplica){
		"nothing":       func(_, _ *testReplica) {},
		"clean stop":    func(r, _ *testReplica) { r.must(r.s.Close()); r.open() },
		"kill":          func(r, _ *testReplica) { r.restart(disktest.CrashKeep) },
		"index rebuild": func(r, _ *testReplica) { r.rebuild(intact) },
		"index rebuild and compaction": func(r, _ *testReplica) {
			roll(r.Shard)
			r.settings.CleanupCompact = true
			r.rebuild(intact)
			r.compact()
		},
		"index rebuild and repair": func(r, other *testReplica) {
			for range 2 {
				roll(r.Shard)
				other.putAt(-1)
				r.catchUp(other)
				r.late.Add(int64(12 * time.Hour))
			}
			s, at := r.place(1)
			r.rebuild(func([]*segment) {
				r.flipAt(s.path, ondisk.SegmentHeaderSize+inRecords)
				r.flipAt(s.path, at.From+inHeader)
			})
			awaitBackground()
			r.must(r.repairAll(other))
			awaitBackground()
		},
		"kill and move": func(r, _ *testReplica) {
			r.restart(disktest.CrashKeep)
			o := r.s.opts
			o.Dir += "-b"
			r.must(r.disk.MkdirAll(o.Dir))
			r.s = openTest(r.t, o)
			r.must(r.Move(r.t.Context(), r.s.Store, func() int64 { return 0 }, new(MoveProgress)))
			r.Shard = r.Current()
		},
	}
	const day = 24 * time.Hour
	for name, event := range events {
		for _, neighbour := range []int64{-1, 1e6} {
			t.Run(fmt.Sprint(name, " beside timestamp ", neighbour), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					leader, r := newPair(t, ShardConfig{CleanupDelete: true, RetentionAge: 5 * day})
					leader.putAt(neighbour)
					r.catchUp(leader)
					r.must(r.s.checkpointer.checkpointAll(r.s.all()))
					r.late.Add(int64(4 * day))
					leader.putAt(-1)
					r.catchUp(leader)

					event(r, leader)
					r.Lead(1, Unreplicated)
					if !r.keepsAfter(3*day, 1) {
						t.Fatal("the record is deleted before its retention")
					}
					if r.keepsAfter(2*day+time.Second, 1) {
						t.Fatal("the record outlives its retention")
					}
				})
			})
		}
	}
}
