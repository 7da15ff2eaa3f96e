package engine

import (
	"testing"
	"time"

	"millrace/diskio/disktest"
)

// copyLater lets a new replica copy the leader's log at the leader's time.
func (r *testReplica) copyLater(leader *testReplica) {
	r.late.Store(leader.late.Load())
	r.ExpectBacklog(leader.State().LogEnd)
	r.catchUp(leader)
}

func TestCopyOfACompactedLogIsOneSegmentThatIsOverdueAsTheOriginal(t *testing.T) {
	leader, r := newPair(t, ShardConfig{CleanupCompact: true, RetentionAge: Forever, MaxCompactionLag: time.Hour})
	for range 10 {
		leader.put("k=v")
		leader.late.Add(int64(time.Hour))
	}
	r.copyLater(leader)
	r.wantShape("p0-9")

	r.s.compaction.rollIdle(r.s.nowMillis())
	if plan, due := r.planCompaction(r.s.nowMillis()); !due || len(plan.segments) != 1 {
		t.Fatalf("compaction of %s is not due", r.shape())
	}
}

func TestCopyRollsByTheLargestTimestampSoFar(t *testing.T) {
	const hour = 3_600_000
	leader, r := newPair(t, ShardConfig{SegmentAge: time.Hour, RetentionAge: 24 * time.Hour})
	leader.late.Store(int64(100 * time.Hour))
	for _, timestamp := range []int64{hour, 3 * hour, hour, -1, 2 * hour} {
		leader.putAt(timestamp)
	}
	r.copyLater(leader)
	r.wantShape("p0-0 p1-2 p3-4")
	if created := r.list.Load().segments[0].created; created != r.s.nowMillis() {
		t.Errorf("the first segment was created at %d, and not at the copy", created)
	}

	r.Lead(1, Unreplicated)
	if !r.keepsAfter(23*time.Hour, 3) || r.State().LogStart != 3 {
		t.Fatalf("the log starts at %d, want the record without a timestamp first", r.State().LogStart)
	}
}

func TestRestartProlongsNoSegment(t *testing.T) {
	r, _ := newPair(t, ShardConfig{SegmentAge: time.Hour})
	r.put("k=1")
	r.late.Add(int64(50 * time.Minute))
	r.restart(disktest.CrashKeep)
	r.Lead(1, Unreplicated)
	r.put("k=2")
	r.late.Add(int64(10 * time.Minute))
	r.put("k=3")
	r.wantShape("p0-1 p2-2")
}
