package engine

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"millrace/diskio/disktest"
	"millrace/engine/inspect"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/patch"
	"millrace/engine/setaside"
)

// damagedReplica has had a record in each of the given leader epochs, each in a segment of its own, and has lost the second.
func damagedReplica(t *testing.T, epochs ...int32) *testReplica {
	r := newReplica(t, 1, ShardConfig{FlushMessages: 1, SegmentBytes: 1})
	r.must(r.s.Registered(5))
	for i, epoch := range epochs {
		r.Lead(epoch, Unreplicated)
		if r.put("a=1"); i == 1 {
			r.overwrite(ondisk.SegmentHeaderSize + 8)
		}
	}
	r.restart(disktest.CrashDrop)
	if end, _, _ := r.Tail(); end != 1 || !r.RecoveredShort() {
		t.Fatalf("the log ends at %d", end)
	}
	return r
}

func TestMoveSetsNoEmptySegmentAside(t *testing.T) {
	r := newReplica(t, 1, ShardConfig{FlushMessages: 1})
	r.must(r.s.Registered(5))
	r.Lead(1, Unreplicated)
	r.put("a=1")
	r.overwrite(ondisk.SegmentHeaderSize + 8)
	r.restart(disktest.CrashDrop)
	r.Lead(2, Unreplicated)
	r.put("a=2")
	if segments := len(r.list.Load().segments); segments != 2 {
		t.Fatalf("the log has %d segments, want the one that was cut and a new one", segments)
	}

	disk := disktest.New(3)
	r.must(r.Move(t.Context(), openSimulated(t, disk).Store, nil, new(MoveProgress)))
	moved := r.Current()
	if names := strings.Join(disk.Names(moved.dir), " "); strings.Contains(names, setaside.CutSuffix) || moved.State().LogEnd != 1 {
		t.Errorf("the moved log ends at %d, and has the files %s", moved.State().LogEnd, names)
	}
}

func TestV32SalvageContinuesOnlyAMatchingLog(t *testing.T) {
	r := damagedReplica(t, 1, 1, 1, 3, 3)
	f := func(end int64, lastEpoch int32, wantEnd int64) {
		t.Helper()
		if run := r.Salvage(end, lastEpoch); run.End != wantEnd && len(run.Stored) > 0 || wantEnd > 0 && len(run.Stored) == 0 {
			t.Errorf("after offset %d in epoch %d: %d bytes up to %d, want up to %d", end, lastEpoch, len(run.Stored), run.End, wantEnd)
		}
	}
	for range 2 {
		f(1, 1, 0) // the damaged record itself
		f(2, 1, 3)
		f(3, 1, 4)
		f(4, 3, 5)
		f(5, 3, 0)
		f(2, 0, 0) // logs that have diverged
		f(3, 2, 0)
		f(4, 1, 0)
		r.restart(disktest.CrashDrop)
	}
}

func TestV42StaleBytesHideNoAppend(t *testing.T) {
	// f puts a copy of the append at offset 6, from its start, at a place in the bytes of offsets 1 and 2. The copy ends with those bytes.
	f := func(name string, place func(appendBytes int64) int64) {
		t.Run(name, func(t *testing.T) {
			r := newReplica(t, 1, ShardConfig{FlushMessages: 1})
			r.must(r.s.Registered(5))
			r.Lead(1, Unreplicated)
			for range 8 {
				r.put("a=1")
			}

			s, first := r.place(1)
			_, later := r.place(6)
			size := later.To - later.From
			stale := make([]byte, 2*size)
			file, err := r.disk.Open(s.path)
			r.must(err)
			_, err = file.ReadAt(stale[place(size):min(place(size)+size, 2*size)], later.From)
			r.must(err)
			_, err = file.WriteAt(stale, first.From)
			r.must(errors.Join(err, file.Sync(), file.Close()))
			r.restart(disktest.CrashDrop)

			for _, end := range []int64{3, 5, 4, 7, 3} {
				if run := r.Salvage(end, 1); run.End != 8 || int64(len(run.Stored)) != (8-end)*size {
					t.Errorf("after offset %d: %d bytes up to %d", end, len(run.Stored), run.End)
				}
			}
			if run := r.Salvage(2, 1); len(run.Stored) > 0 {
				t.Errorf("a lost record is continued up to %d", run.End)
			}
		})
	}
	f("a whole append at the cut", func(int64) int64 { return 0 })
	f("a whole append behind zeros", func(int64) int64 { return 16 })
	f("a header that reaches into the next append", func(appendBytes int64) int64 { return 2*appendBytes - model.HeaderSize })
}

func TestV37OnlyCopiesAreKeptUntilTheLogStartPassesThem(t *testing.T) {
	r := damagedReplica(t, 1, 1, 1, 1)
	r.Lead(1, Unreplicated)
	r.put("a=1")
	r.put("a=1")
	r.Lead(2, Unreplicated)
	r.put("a=2")
	f := func(want int) {
		t.Helper()
		kept := r.DiscardCutTails(t.Context())
		names, _ := r.disk.List(r.dir)
		names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, setaside.CutSuffix) })
		if errors.Is(kept, setaside.ErrOnlyCopy) != (want > 0) || len(names) != want || r.HasCutTails() != (want > 0) {
			t.Errorf("kept %v, found %v, want %d", kept, names, want)
		}
	}
	f(1)
	f(1)
	r.must(r.FollowLogStart(4))
	f(0)
}

func damageIn(t *testing.T, disk *disktest.Disk) (found []string) {
	note := func(d *inspect.Corruption) error { found = append(found, d.Error()); return nil }
	if err := inspect.Walk("/data", disk, &inspect.Visitor{Damage: note}); err != nil {
		t.Fatal(err)
	}
	return found
}

func TestV37CompactionSparesACutTailThatMayBeTheOnlyCopy(t *testing.T) {
	leader, r := newPair(t, ShardConfig{CleanupCompact: true, FlushMessages: 1})
	donors(leader, r)
	r.must(r.s.Registered(5))
	for _, record := range []string{"a=1", "a=2", "b=1", "c=1", "d=1"} {
		leader.put(record)
	}
	log := keyedLog(t, leader.Shard)
	r.catchUp(leader)
	r.flip(2, inRecords)
	r.restart(disktest.CrashDrop)
	r.Follow(0)
	leader.flip(3, inRecords)
	leader.wantDamage("3-3")
	r.copyDamaged(leader)
	r.wantDamage("3-3")
	if err := r.DiscardCutTails(t.Context()); !errors.Is(err, setaside.ErrNotVerified) {
		t.Fatal(err)
	}
	r.compact()
	r.must(r.repairFirst([]Donor{func(q patch.Request) (patch.Offer, error) { return r.OfferCutTails(q), nil }}))
	wantLog(t, r.Shard, log)
	r.must(r.DiscardCutTails(t.Context()))
	r.compact()
	wantLog(t, r.Shard, strings.TrimPrefix(log, "0:a=1 "))
}

func TestV37CutTailOutlivesItsSegment(t *testing.T) {
	f := func(name string, wantKept bool, remove func(leader, r *testReplica)) {
		t.Run(name, func(t *testing.T) {
			leader, r := newPair(t, ShardConfig{FlushMessages: 1})
			r.must(r.s.Registered(5))
			for _, record := range []string{"a=1", "b=1", "c=1", "d=1", "e=1"} {
				leader.put(record)
			}
			r.catchUp(leader)
			r.flip(2, inRecords)
			r.restart(disktest.CrashDrop)
			r.Follow(0)
			leader.flip(3, inRecords)
			leader.wantDamage("3-3")
			r.copyDamaged(leader)
			r.wantDamage("3-3")

			first := r.list.Load().segments[0]
			remove(leader, r)
			if kept := r.s.setAside.Bytes() > 0; kept != wantKept || !first.removed.Load() {
				t.Fatalf("the segment is removed: %t, and its file is kept: %t", first.removed.Load(), kept)
			}
			if !wantKept {
				return
			}

			r.restart(disktest.CrashDrop)
			r.SetReplicatedEnd(5)
			r.wantDamage("3-3")
			tails := func(q patch.Request) (patch.Offer, error) { return r.OfferCutTails(q), nil }
			r.must(r.repairFirst([]Donor{tails}))
			r.wantDamage("")
			r.must(r.DiscardCutTails(t.Context()))
			if r.s.setAside.Bytes() > 0 || r.HasCutTails() {
				t.Error("the file stays although the log has its records")
			}
		})
	}
	f("eviction", true, func(_, r *testReplica) { r.must(r.FollowLogStart(2)) })
	f("rewrite", true, func(leader, r *testReplica) {
		r.flip(0, inRecords)
		r.wantDamage("0-0 3-3")
		r.must(r.rewriteDamaged(r.Damage()[0], donors(leader)))
	})
	f("deletion of the tail's records", false, func(_, r *testReplica) { r.must(r.FollowLogStart(5)) })
	f("truncation", false, func(_, r *testReplica) { r.must(r.Truncate(0)) })
}

func TestV39NewSegmentAfterAPowerCutIsNoDamage(t *testing.T) {
	f := func(content []byte, wantDamage bool) {
		t.Helper()
		r := newReplica(t, 1, ShardConfig{FlushMessages: 1})
		r.Lead(0, Unreplicated)
		r.put("a=1")
		r.crash(disktest.CrashDrop)
		file, err := r.disk.Create(filepath.Join(r.dir, ondisk.SegmentName(2)))
		r.must(err)
		_, err = file.WriteAt(content, 0)
		r.must(errors.Join(err, file.Close()))
		for _, when := range []string{"before", "after"} {
			if found := damageIn(t, r.disk); len(found) > 0 != wantDamage {
				t.Errorf("%d bytes, %s a start: %v", len(content), when, found)
			}
			wantDamage = false // The start sets the file aside.
			r.open()
			r.Lead(1, Unreplicated)
			r.put("a=2")
			r.must(r.s.Close())
		}
	}
	f(nil, false)
	f(make([]byte, ondisk.SegmentHeaderSize), false)
	f(make([]byte, 8192), false)
	f([]byte("torn"), false)
	f(append(make([]byte, 8192), 1), true)
}

func TestV31InspectFindsAFaultyJournal(t *testing.T) {
	f := func(want string, damage func(r *journalRig, path string) error) {
		t.Helper()
		r := newJournalRig(t, 1, 0)
		r.rounds(5)
		r.stop(disktest.CrashDrop)
		if err := damage(r, "/data/journal/"+r.files()[0]); err != nil {
			t.Fatal(err)
		}
		if found := damageIn(t, r.disk); len(found) != 1 || !strings.Contains(found[0], want) {
			t.Errorf("found %q, want %q", found, want)
		}
		if r.open(); !r.at(0).RecoveredShort() || r.Close() != nil || strings.Contains(strings.Join(damageIn(t, r.disk), ""), want) {
			t.Errorf("%s: a start misses that, or leaves %q", want, damageIn(t, r.disk))
		}
	}
	f("the file is missing", func(r *journalRig, path string) error { return r.disk.Remove(path) })
	f("an entry is damaged", func(r *journalRig, path string) error {
		file, err := r.disk.Open(path)
		if err != nil {
			return err
		}
		_, err = file.WriteAt([]byte("junk"), 100)
		return errors.Join(err, file.Close())
	})
}

func TestOnlyTheSegmentWithACutTailWaitsForItsCompression(t *testing.T) {
	r := newReplica(t, 1, ShardConfig{FlushMessages: 1})
	r.must(r.s.Registered(5))
	r.Lead(1, Unreplicated)
	r.fill(20)
	s, last := r.place(19)
	r.flipAt(s.path, last.From+8)
	r.restart(disktest.CrashDrop)
	r.Lead(2, Unreplicated)
	r.fill(20)
	r.Follow(3)

	r.s.EnableCompression()
	eventually(t, "the later segment is compressed", func() bool { return r.shape() == "p0-18 c19-38" })
	if state := r.Reader().Compression(); state.WaitingBytes != r.Reader().Segments()[0].LogBytes {
		t.Fatalf("the first segment does not show as waiting: %+v", state)
	}

	r.must(r.DiscardCutTails(t.Context()))
	eventually(t, "both are compressed", func() bool { return !strings.Contains(r.shape(), "p") })
}
