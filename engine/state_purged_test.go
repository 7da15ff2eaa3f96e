package engine

import (
	"testing"

	"millrace/diskio/disktest"
)

func (r *testReplica) wantPurged(when string, want int64) {
	r.t.Helper()
	if got := r.Purged(); got != want {
		r.t.Errorf("%s: purged below %d, want %d", when, got, want)
	}
}

func TestPurgedIsDurableBeforeATombstoneGoes(t *testing.T) {
	r := newReplica(t, 1, ShardConfig{CleanupCompact: true})
	r.Lead(0, Unreplicated)
	r.put("a=1", "a")
	r.put("b=2")
	r.compact()
	r.wantPurged("while a replica is away", 0)
	r.SetTombstoneBound(3)
	r.compact()
	r.restart(disktest.CrashDrop)
	wantLog(t, r.Shard, "2:b=2")
	r.wantPurged("after a power cut", 3)
	r.must(r.Reset(0))
	r.wantPurged("after a reset", 0)
}

func TestCopyIsPurgedAsFarAsItReaches(t *testing.T) {
	leader, r := newPair(t, ShardConfig{CleanupCompact: true})
	leader.SetTombstoneBound(Unreplicated)
	for _, record := range []string{"a=1", "a", "b=2"} {
		leader.put(record)
	}
	leader.compact()
	leader.compact()
	leader.wantPurged("as the only replica, which keeps its last append", 2)
	leader.RaisePurged(3)

	r.RaisePurged(leader.Purged())
	r.wantPurged("while it is empty", 0)
	r.catchUp(leader)
	r.restart(disktest.CrashKeep)
	r.wantPurged("after a kill before any checkpoint", 2)
	r.RaisePurged(leader.Purged())
	r.wantPurged("with the leader's mark", 3)
	r.must(r.Truncate(2))
	r.wantPurged("after a truncation", 2)
}
