package engine

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"millrace/diskio/disktest"
	"millrace/engine/copies"
	"millrace/engine/ondisk"
	"millrace/engine/patch"
	"millrace/engine/setaside"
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
func (r *testReplica) wantSetAside(want error, segments int, by ...*testReplica) {
	r.t.Helper()
	logs := r.s.setAside.Logs()
	if len(logs) != 1 {
		r.t.Fatalf("set aside: %v", logs)
	}
	var verifiers []copies.Verifier
	for _, replica := range by {
		verifiers = append(verifiers, replica.VerifyCopy)
	}
	if by == nil {
		verifiers = append(verifiers, r.VerifyCopy)
	}
	err := r.s.setAside.Discard(r.t.Context(), logs[0], verifiers)
	names, listErr := r.disk.List(logs[0].Dir)
	left := slices.DeleteFunc(names, func(name string) bool {
		_, err := ondisk.ReadSegmentHeader(r.disk, filepath.Join(logs[0].Dir, name))
		return err != nil || !strings.HasSuffix(name, ondisk.SegmentSuffix)
	})
	if !errors.Is(err, want) || len(left) != segments || (listErr == nil) != (want != nil) {
		r.t.Fatalf("%v with %d segments left (%v), want %v with %d", err, len(left), listErr, want, segments)
	}
}

func TestV76UncleanElectionDoesNotDeleteTheOnlyCopy(t *testing.T) {
	_, leader, r := copiedAgain(t, ShardConfig{})
	leader.Lead(1, Unreplicated)
	r.catchUp(leader)
	r.wantSetAside(setaside.ErrOnlyCopy, 2)
	for range 3 {
		leader.put("b=2")
	}
	r.catchUp(leader)
	r.wantSetAside(setaside.ErrOnlyCopy, 2)
	r.must(r.FollowLogStart(5))
	r.wantSetAside(setaside.ErrOnlyCopy, 1)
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
	r.wantSetAside(setaside.ErrNotVerified, 3)
	r.SetDamageState(r.Damage()[0], DamageLost)
	r.wantSetAside(setaside.ErrOnlyCopy, 1)
	r.must(r.repairAll(leader))
	r.wantSetAside(nil, 0)
}

// donorAside offers what a replica has set aside.
func (r *testReplica) donorAside(q patch.Request) (patch.Offer, error) {
	return r.s.setAside.Offer(r.id, r.s.setAside.Logs()[0].Dir, q)
}

func TestV101MovedLogStaysUntilItsRecordsAreVerified(t *testing.T) {
	for _, settings := range []ShardConfig{{SegmentBytes: 1}, {SegmentBytes: 1, CleanupCompact: true}} {
		leader, moved, log := filledPair(t, settings)
		leader.flip(4, inHeader)
		leader.wantDamage("4-5")
		added := newReplica(t, 3, settings)
		added.copyDamaged(leader)
		moved.must(moved.s.RetireShards(moved.id))
		moved.restart(disktest.CrashKeep)
		for _, r := range []*testReplica{leader, added} {
			r.wantDamage("4-5")
			r.SetDamageState(r.Damage()[0], DamageStranded)
		}
		moved.wantSetAside(setaside.ErrOnlyCopy, 1, added, leader)
		added.must(added.repairFirst([]Donor{moved.donorAside}))
		moved.wantSetAside(nil, 0, leader, added)
		added.restart(disktest.CrashDrop)
		wantLog(t, added.Shard, log)
	}
}

func TestV101MovedLogKeepsTheSegmentsThatProveItsTombstones(t *testing.T) {
	settings := ShardConfig{SegmentBytes: 1, CleanupCompact: true}
	leader, moved, log := filledPair(t, settings)
	leader.flip(4, inHeader)
	leader.wantDamage("4-5")
	added := newReplica(t, 3, settings)
	added.copyDamaged(leader)
	added.wantDamage("4-5")
	added.SetDamageState(added.Damage()[0], DamageStranded)
	for _, r := range []*testReplica{moved, added} {
		r.RaisePurged(10)
	}
	moved.must(moved.s.RetireShards(moved.id))
	moved.wantSetAside(setaside.ErrOnlyCopy, 3, added)
	added.must(added.repairFirst([]Donor{moved.donorAside}))
	moved.wantSetAside(nil, 0, added)
	wantLog(t, added.Shard, log)
}

func TestV101VerifiedRecordsSurviveAPowerCut(t *testing.T) {
	leader, moved, log := filledPair(t, ShardConfig{})
	moved.must(moved.s.RetireShards(moved.id))
	moved.wantSetAside(nil, 0, leader)
	leader.restart(disktest.CrashDrop)
	wantLog(t, leader.Shard, log)
}

func TestV101MovedLogOutlivesAReplicaThatWasElectedEmpty(t *testing.T) {
	_, moved, _ := filledPair(t, ShardConfig{})
	moved.must(moved.s.RetireShards(moved.id))
	moved.wantSetAside(setaside.ErrOnlyCopy, 1, newLeader(t, ShardConfig{}))
}

func TestV101UncommittedRecordsDoNotPinAMovedLog(t *testing.T) {
	leader, moved, _ := filledPair(t, ShardConfig{})
	moved.Lead(1, 12)
	moved.submit()
	moved.s.sink.wait(t, 1)
	moved.must(moved.s.RetireShards(moved.id))
	moved.wantSetAside(nil, 0, leader)
}

func TestV101CrashWhileALogIsSetAsideDeletesNothing(t *testing.T) {
	restart := func(sh *Shard, start int64) error { return sh.Restart(start, nil) }
	for _, setAside := range []func(*Shard, int64) error{restart, (*Shard).ResetDiverged} {
		for n, finished := int64(0), false; !finished; n++ {
			_, r, log := filledPair(t, ShardConfig{})
			r.disk.CutAfter(n)
			finished = setAside(r.Shard, 0) == nil
			r.restart(disktest.CrashMix)
			r.restart(disktest.CrashDrop)
			names, err := r.disk.List(r.s.Dir())
			r.must(errors.Join(err, r.Fault()))
			if !slices.ContainsFunc(names, func(name string) bool {
				return strings.HasSuffix(name, setaside.MovedSuffix) || strings.HasSuffix(name, setaside.DivergedSuffix)
			}) {
				wantLog(t, r.Shard, log)
			}
		}
	}
}

func TestV101FollowerThatStartsOverKeepsWhatTheLeaderLacks(t *testing.T) {
	leader, r, _ := filledPair(t, ShardConfig{SegmentBytes: 1})
	leader.flip(4, inRecords)
	r.must(r.Restart(0, nil))
	r.wantSetAside(setaside.ErrNotVerified, 4, leader)
	leader.must(leader.repairFirst([]Donor{r.donorAside}))
	r.wantSetAside(nil, 0, leader)
}
