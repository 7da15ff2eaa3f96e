package engine

import (
	"errors"
	"strings"
	"testing"
)

// copiedAgain returns a replica that had six records of epoch 0, one in each segment. It has lost the first segment, and set the
// others aside. Another follower, behind, has only the first four.
func copiedAgain(t *testing.T, settings ShardConfig) (leader, behind, r *testReplica) {
	settings.SegmentBytes = 1
	leader, r = newPair(t, settings)
	behind = newReplica(t, 3, settings)
	for i := range 6 {
		leader.put("a=1")
		if r.catchUp(leader); i < 4 {
			behind.catchUp(leader)
		}
	}
	r.must(errors.Join(r.s.Close(), r.disk.Remove(r.list.Load().segments[0].path)))
	r.open()
	r.must(r.Reset(0))
	return leader, behind, r
}

// wantSetAside tries to remove the damaged log, and checks the outcome and the number of segments that are left.
func (r *testReplica) wantSetAside(want error, segments int) {
	r.t.Helper()
	logs, err := r.s.DamagedLogs()
	if r.must(err); len(logs) != 1 {
		r.t.Fatalf("set aside: %v", logs)
	}
	err = r.s.RemoveDamagedLog(r.t.Context(), logs[0], r.Shard)
	left, _ := r.s.segmentFiles(r.id, logs[0].Dir)
	if _, listErr := r.disk.List(logs[0].Dir); !errors.Is(err, want) || len(left) != segments || (listErr == nil) != (want != nil) {
		r.t.Fatalf("%v with %d segments left (%v), want %v with %d", err, len(left), listErr, want, segments)
	}
}

func TestV76UncleanElectionDoesNotDeleteTheOnlyCopy(t *testing.T) {
	_, leader, r := copiedAgain(t, ShardConfig{})
	leader.Lead(1, Unreplicated)
	r.catchUp(leader)
	r.wantSetAside(ErrOnlyCopy, 2)
	for range 3 {
		leader.put("b=2")
	}
	r.catchUp(leader)
	r.wantSetAside(ErrOnlyCopy, 2)
	r.must(r.FollowLogStart(5))
	r.wantSetAside(ErrOnlyCopy, 1)
	r.must(r.FollowLogStart(6))
	r.wantSetAside(nil, 0)
}

func TestV76CompactionDoesNotPinASetAsideLog(t *testing.T) {
	leader, _, r := copiedAgain(t, ShardConfig{CleanupCompact: true})
	leader.Lead(1, Unreplicated)
	leader.put("a=2")
	leader.compact()
	r.catchUp(leader)
	if log := keyedLog(t, r.Shard); strings.Contains(log, "a=1") {
		t.Fatalf("not compacted: %s", log)
	}
	r.wantSetAside(nil, 0)
}

func TestV76SetAsideLogOutlivesDamageInItsReplacement(t *testing.T) {
	leader, _, r := copiedAgain(t, ShardConfig{})
	r.catchUp(leader)
	r.flip(3, inRecords)
	r.wantSetAside(errNotWhole, 3)
	r.SetDamageState(r.Damage()[0], DamageLost)
	r.wantSetAside(ErrOnlyCopy, 1)
	r.must(r.mendAll(leader))
	r.wantSetAside(nil, 0)
}
