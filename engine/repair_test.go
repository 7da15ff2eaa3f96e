package engine

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"millrace/diskio"
	"millrace/diskio/disktest"
	"millrace/engine/copies"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

const (
	inHeader  = 20
	inRecords = model.HeaderSize + model.BlockHeaderSize + 9
)

// place returns the segment and the range that hold an offset.
func (r *testReplica) place(offset int64) (in *segment, at ondisk.Extent) {
	r.must(r.scan(offset, func(s *segment, st *ondisk.Extent, _ []byte) bool { in, at = s, *st; return st.End <= offset }))
	return in, at
}

// flipStored durably changes a bit of a file.
func flipStored(fsys diskio.FS, path string, position int64) error {
	f, err := fsys.Open(path)
	if err != nil {
		return err
	}
	b := make([]byte, 1)
	if _, err = f.ReadAt(b, position); err == nil {
		_, err = f.WriteAt([]byte{b[0] ^ 4}, position)
	}
	return errors.Join(err, f.Sync(), f.Close())
}

// placeOnDisk returns the place that lies so many bytes into the append or the chunk that holds an offset, and wraps around at its end.
func placeOnDisk(sh *Shard, offset, where int64) (path string, position int64, err error) {
	var s *segment
	var at ondisk.Extent
	if err := sh.scan(offset, func(in *segment, e *ondisk.Extent, _ []byte) bool { s, at = in, *e; return e.End <= offset }); err != nil {
		return "", 0, err
	}
	if !s.compressed {
		return s.path, at.From + where%(at.To-at.From), nil
	}

	h, err := sh.store.handles.openSegment(s)
	if err != nil {
		return "", 0, err
	}
	defer h.release()
	c := h.log.Chunks().From(at.Base)[0]
	return s.path, c.Position + where%c.Size, nil
}

func (r *testReplica) flipAt(path string, position int64) { r.must(flipStored(r.disk, path, position)) }

func (r *testReplica) flip(offset, where int64) {
	path, position, err := placeOnDisk(r.Shard, offset, where)
	r.must(err)
	r.flipAt(path, position)
}

// donors leaves compaction to the test.
func donors(replicas ...*testReplica) (list []Donor) {
	for _, r := range replicas {
		r.s.SetUpkeep(Upkeep{CleanInterval: math.MaxInt64})
		list = append(list, r.Offer)
	}
	return list
}

// repairFirst repairs the first damage. Like the broker, it tries again if a replay in the background is in its way.
func (r *testReplica) repairFirst(from []Donor) (err error) {
	for range 1000 {
		err = r.Repair(r.Damage()[0], from)
		if !errors.Is(err, errLogChanged) && !errors.Is(err, errCompactionStopped) {
			break
		}
		time.Sleep(time.Millisecond)
	}
	return err
}

// repairAll repairs until no damage is left, or an attempt fails.
func (r *testReplica) repairAll(from ...*testReplica) error {
	donors(r)
	for range 20 {
		r.must(r.Reader().VerifyAll())
		if len(r.Damage()) == 0 {
			return nil
		}
		if err := r.repairFirst(donors(from...)); err != nil {
			return err
		}
	}
	return errors.New("repairing makes no progress")
}

func (r *testReplica) wantDamage(want string) {
	r.t.Helper()
	r.must(r.Reader().VerifyAll())
	var got []string
	for _, d := range r.Damage() {
		got = append(got, fmt.Sprintf("%d-%d", d.Base, d.End-1))
	}
	if strings.Join(got, " ") != want || r.Fault() != nil {
		r.t.Fatalf("damage at %v with fault %v, want %q", got, r.Fault(), want)
	}
}

// copyDamaged makes a follower catch up as replication does, with placeholders for the leader's damage.
func (r *testReplica) copyDamaged(leader *testReplica) {
	var s Stored
	defer s.Release()
	for end := leader.State().LogEnd; r.State().LogEnd < end; {
		from, upTo := r.State().LogEnd, end
		if d, found := leader.DamageFrom(from); found && d.After <= from {
			placeholders, err := leader.Placeholders(d, max(d.Base, from), d.End)
			r.must(errors.Join(err, appendStored(r.Shard, placeholders)))
			continue
		} else if found {
			upTo = d.After
		}
		r.must(leader.Reader().ReadStored(&s, from, upTo, 1<<20))
		r.must(appendStored(r.Shard, s.Bytes()))
	}
	r.SetReplicatedEnd(r.State().LogEnd)
}

func filledPair(t *testing.T, settings ShardConfig) (leader, follower *testReplica, log string) {
	leader, follower = newPair(t, settings)
	for i := range 6 {
		leader.put(fmt.Sprintf("a%d=x", i), fmt.Sprintf("b%d=y", i))
	}
	follower.catchUp(leader)
	follower.must(follower.s.checkpointer.checkpointAll(follower.s.all()))
	return leader, follower, keyedLog(t, leader.Shard)
}

func TestV70EveryByteIsRepairedInPlace(t *testing.T) {
	leader, r, _ := filledPair(t, ShardConfig{})
	s := r.list.Load().active()
	whole, err := ondisk.ReadFile(r.disk, s.path, 1<<20)
	r.must(err)
	for position := int64(ondisk.SegmentHeaderSize); position < s.published.Load(); position++ {
		r.flipAt(s.path, position)
		r.must(r.Reader().VerifyAll())
		if d := r.Damage(); len(d) != 1 || d[0].End-d[0].Base != 2 || position < d[0].From || position >= d[0].To {
			t.Fatalf("byte %d: %+v", position, d)
		}
		r.must(r.repairAll(leader))
		if now, _ := ondisk.ReadFile(r.disk, s.path, 1<<20); !bytes.Equal(now, whole) || r.list.Load().active() != s {
			t.Fatalf("byte %d is not repaired in place", position)
		}
	}
}

func TestV79LostPartsOfAFileAreRepaired(t *testing.T) {
	f := func(name string, damage func(r *testReplica, s *segment)) {
		t.Run(name, func(t *testing.T) {
			leader, r, log := filledPair(t, ShardConfig{})
			s := r.list.Load().active()
			r.s.handles.forget(s)
			damage(r, s)
			r.must(r.Reader().VerifyAll())
			if len(r.Damage()) == 0 {
				t.Fatal("the damage is not found")
			}
			r.must(r.repairAll(leader))
			wantLog(t, r.Shard, log)
			leader.put("c=z")
			r.catchUp(leader)
			r.restart(disktest.CrashKeep)
			r.wantDamage("")
			wantLog(t, r.Shard, log+" 12:c=z")
		})
	}
	rewriteFile := func(change func([]byte) []byte) func(*testReplica, *segment) {
		return func(r *testReplica, s *segment) {
			b, err := ondisk.ReadFile(r.disk, s.path, 1<<20)
			r.must(errors.Join(err, ondisk.ReplaceFile(r.disk, s.path, change(b), true)))
		}
	}
	f("zeros over several appends", rewriteFile(func(b []byte) []byte { clear(b[300:800]); return b }))
	f("short file", rewriteFile(func(b []byte) []byte { return b[:500] }))
	f("removed file", func(r *testReplica, s *segment) { r.must(r.disk.Remove(s.path)) })
	f("unreadable file", func(r *testReplica, s *segment) {
		r.disk.Inject(disktest.Fault{Kind: disktest.KindRead, Path: s.path, Times: -1})
	})
}

func TestV71EachAppendComesFromWhoeverHasIt(t *testing.T) {
	leader, r, log := filledPair(t, ShardConfig{})
	third := newReplica(t, 3, ShardConfig{})
	third.catchUp(leader)
	leader.flip(2, inRecords)
	third.flip(4, inHeader)
	r.flip(4, inHeader)
	r.flip(2, inHeader)
	r.wantDamage("2-5")
	if err := r.repairAll(leader); !errors.Is(err, ErrNoCopy) {
		t.Fatal(err)
	}
	r.wantDamage("2-3")
	r.must(r.repairAll(leader, third))
	r.restart(disktest.CrashDrop)
	wantLog(t, r.Shard, log)
}

func TestV75UncommittedDamageLeavesNoPlaceholder(t *testing.T) {
	leader, follower := newPair(t, ShardConfig{})
	leader.put("a=1")
	follower.catchUp(leader)
	leader.SetReplicatedEnd(1)
	leader.put("b=2")
	leader.flip(1, inHeader)
	leader.flip(0, inHeader)
	leader.wantDamage("0-1")
	if err := leader.repairAll(follower); !errors.Is(err, ErrUncommittedDamage) {
		t.Fatal(err)
	}
	leader.wantDamage("0-1")
	leader.SetReplicatedEnd(2)
	if err := leader.repairAll(follower); !errors.Is(err, ErrNoCopy) {
		t.Fatal(err)
	}
	leader.wantDamage("1-1")
}

func TestV75OnlyIntactAppendsAreAcknowledged(t *testing.T) {
	r, moved := newReplica(t, 1, ShardConfig{}), make(signalObserver, 1)
	r.Lead(0, 0)
	r.SetObserver(moved)
	r.HoldAcks(true)
	for range 3 {
		r.submit()
	}
	for r.State().LogEnd < 3 {
		<-moved
	}
	r.flip(1, inRecords)
	r.wantDamage("1-1")
	r.SetReplicatedEnd(3)
	want := []error{nil, ErrDamagedAppend, nil}
	for _, a := range r.s.sink.wait(t, 3) {
		if a.Err != want[a.BaseOffset] {
			t.Errorf("offset %d: got %v, want %v", a.BaseOffset, a.Err, want[a.BaseOffset])
		}
	}
}

func TestV75BatchBehindADamagedOneThatTimedOutIsNotAcknowledged(t *testing.T) {
	r, moved := newReplica(t, 1, ShardConfig{}), make(signalObserver, 1)
	r.Lead(0, 0)
	r.SetObserver(moved)
	r.HoldAcks(true)
	send := func(producer int64, sequence int32) *Append {
		b := batchOf(1, 16, 1)
		a := appendOf(b)
		a.Header.ProducerID, a.Header.ProducerEpoch, a.Header.BaseSequence, a.Header.LastSequence = producer, 0, sequence, sequence
		r.must(r.Submit(a, b))
		return a
	}
	want := func(err error, appends ...*Append) {
		t.Helper()
		got := r.s.sink.wait(t, len(appends))
		if !slices.Equal(got, appends) || slices.ContainsFunc(got, func(a *Append) bool { return a.Err != err }) {
			t.Fatalf("got %+v, want %v", got[0], err)
		}
	}
	first, second, other := send(1, 0), send(1, 1), send(2, 0)
	for r.State().LogEnd < 3 {
		<-moved
	}
	r.FailWaiting(ErrStalled, func(a *Append) bool { return a == first })
	want(ErrStalled, first)
	r.flip(0, inRecords)
	r.wantDamage("0-0")
	r.SetReplicatedEnd(3)
	want(ErrDamagedAppend, second, other)
	want(ErrDamagedAppend, send(1, 0))
	want(ErrDamagedAppend, send(1, 1))
	want(nil, send(2, 0))

	r.flipAt(r.Damage()[0].Path(), r.Damage()[0].From+inRecords)
	r.must(r.repairAll())
	want(nil, send(1, 0))
	want(nil, send(1, 1))
}

func TestV84BadSectorBeforeTheLogStartIsRemoved(t *testing.T) {
	leader, r := newPair(t, ShardConfig{})
	leader.put("a=" + strings.Repeat("x", 4000))
	leader.put("b=2")
	r.catchUp(leader)
	r.SetReplicatedEnd(2)
	_, err := r.DeleteRecords(1)
	s := r.list.Load().active()
	r.must(errors.Join(err, r.disk.BreakSector(s.path, 0)))
	r.s.handles.forget(s)
	r.wantDamage("0-0")
	r.must(r.repairAll())
	wantLog(t, r.Shard, "1:b=2")
}

func TestRewriteSurvivesAPowerCutAnywhere(t *testing.T) {
	for n, finished := int64(0), false; !finished; n++ {
		leader, r, log := filledPair(t, ShardConfig{})
		leader.flip(2, inRecords)
		r.flip(4, inHeader)
		r.flip(2, inHeader)
		r.wantDamage("2-5")
		r.disk.CutAfter(n)
		finished = r.repairFirst(donors(leader)) == nil
		r.restart(disktest.CrashMix)
		leader.flip(2, inRecords)
		r.must(r.repairAll(leader))
		wantLog(t, r.Shard, log)
	}
}

func TestRecordsOfAnotherHistoryAreNoCopy(t *testing.T) {
	r, other := newReplica(t, 1, ShardConfig{}), newReplica(t, 2, ShardConfig{})
	r.Lead(1, Unreplicated)
	other.Lead(2, Unreplicated)
	r.put("a=1")
	other.put("a=2")
	r.flip(0, inHeader)
	if err := r.repairAll(other); !errors.Is(err, ErrNoCopy) {
		t.Fatal(err)
	}
}

func TestV72RepairingBringsNoDeletedKeyBack(t *testing.T) {
	leader, r := newPair(t, ShardConfig{CleanupCompact: true})
	leader.put("secret=1", "kept=1")
	leader.put("secret")
	leader.put("last=1")
	r.catchUp(leader)
	leader.compact()
	leader.flip(1, inRecords)
	if err := leader.repairAll(r); !errors.Is(err, ErrStaleCopy) {
		t.Fatal(err)
	}
	roll(r.Shard)
	r.settings.MinCleanableDirtyRatio = 1
	r.ensure()
	if _, due := r.planCompaction(r.s.nowMillis()); !due {
		t.Fatal("the donor does not compact")
	}
	r.compact()
	leader.must(leader.repairAll(r))
	wantLog(t, leader.Shard, "1:kept=1 2:secret 3:last=1")
}

// The replicas of the history compact at different times, truncate, crash and start over.
func TestV72HistoryWithRot(t *testing.T) {
	outcomes := map[error]int{}
	for seed := range shortened(*replicaSeeds) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			h := &replicaHistory{t: t, random: rand.New(rand.NewPCG(seed, 1))}
			for i := range uint64(3) {
				r := newReplica(t, seed+i, ShardConfig{CleanupCompact: true, SegmentBytes: 700 << i, FlushMessages: int64(i % 2)})
				r.must(r.s.Registered(1))
				h.replicas = append(h.replicas, r)
			}
			h.leader = h.replicas[0]
			h.leader.Lead(0, 0)
			for range 300 {
				if h.step(); h.random.IntN(5) == 0 {
					outcomes[h.rot(h.replicas[h.random.IntN(3)])]++
				}
			}
			h.converge()
		})
	}
	t.Log(outcomes)
}

// rot flips a bit and has it repaired, or else flips it back.
func (h *replicaHistory) rot(r *testReplica) error {
	segments := slices.DeleteFunc(slices.Clone(r.list.Load().segments), (*segment).empty)
	if len(segments) == 0 {
		return nil
	}
	s := segments[h.random.IntN(len(segments))]
	position := ondisk.SegmentHeaderSize + h.random.Int64N(s.diskBytes()-ondisk.SegmentHeaderSize)
	others := slices.DeleteFunc(slices.Clone(h.replicas), func(other *testReplica) bool { return other == r })
	r.flipAt(s.path, position)
	err := r.repairAll(others...)
	if errors.Is(err, ErrStaleCopy) {
		for _, other := range others {
			other.compact()
		}
		err = r.repairAll(others...)
	}
	if err != nil {
		d := r.Damage()[0]
		has := func(o *testReplica) bool {
			return o.State().LogStart <= max(d.Base, r.State().LogStart) && o.State().HighWatermark >= d.End
		}
		if errors.Is(err, ErrNoCopy) && d.End <= r.State().HighWatermark && slices.ContainsFunc(others, has) ||
			!errors.Is(err, ErrNoCopy) && !errors.Is(err, ErrStaleCopy) && !errors.Is(err, ErrUnfitCopy) {
			h.t.Fatalf("%+v in %+v: %v", d, r.State(), err)
		}
		if !s.removed.Load() {
			r.flipAt(s.path, position)
			r.must(r.repairAll())
		} else { // Some of it was repaired, and the rest is a placeholder.
			h.t.Skip("the model has no lost records")
		}
	}
	h.check(r)
	return err
}

func TestV73CopyOfDamageFailsReadersAndKeepsTheState(t *testing.T) {
	for _, where := range []int64{inHeader, inRecords} {
		leader, r := newPair(t, ShardConfig{})
		ok := expect(t, nil)
		ok(leader.send(sent{producer: 1, key: "aborted", ticket: new(leader.Ticket())}))
		ok(leader.end(markerOf(1, 0, false, false)))
		leader.put("lost=1", "lost=2")
		ok(leader.send(sent{producer: 1, sequence: 1, key: "committed", ticket: new(leader.Ticket())}))
		ok(leader.end(markerOf(1, 0, true, false)))
		leader.flip(2, where)
		leader.flip(1, where)
		leader.must(leader.Reader().VerifyAll())
		r.copyDamaged(leader)
		r.restart(disktest.CrashKeep) // Recovery scans the placeholder.
		r.SetReplicatedEnd(6)
		r.wantStable(6, "[{1 0 1}]")
		r.wantDamage("2-3")
		if err := eachRecord(r.Shard, func(*model.Record) {}); !errors.Is(err, model.ErrChecksum) {
			t.Fatalf("read of a placeholder: %v", err)
		}
	}
}

func TestV73CompactionPassesOnlyLostRecords(t *testing.T) {
	leader, r := newPair(t, ShardConfig{CleanupCompact: true})
	for _, record := range []string{"a=1", "lost=1", "a=2", "a=3"} {
		leader.put(record)
	}
	r.catchUp(leader)
	r.flip(1, inHeader)
	roll(r.Shard)
	if err := cleanNow(t, r.s, r.Shard); !errors.Is(err, ErrCorrupt) {
		t.Fatal(err)
	}
	r.wantDamage("1-1")
	r.SetDamageState(r.Damage()[0], DamageLost)
	r.compact()
	r.wantDamage("1-1")
	if r.Cleaned() != 4 || r.s.metrics.CleanedRecords.Load() != 2 || r.s.metrics.UncleanableShards.Load() != 0 {
		t.Fatalf("compacted up to %d, with %d records removed", r.Cleaned(), r.s.metrics.CleanedRecords.Load())
	}
}

func TestTruncationIsNotStoppedByDamage(t *testing.T) {
	leader, r, log := filledPair(t, ShardConfig{})
	r.flip(8, inHeader)
	r.flip(6, inHeader)
	r.flip(2, inHeader)
	if err := r.Truncate(8); !errors.Is(err, ErrCorrupt) || r.State().LogEnd != 12 {
		t.Fatalf("a cut in the middle of damage gives %v and %+v", err, r.State())
	}
	r.must(r.Truncate(6))
	r.catchUp(leader)
	r.wantDamage("2-3")
	r.must(r.repairAll(leader))
	wantLog(t, r.Shard, log)
}

func TestV76SetAsideLogSuppliesItsReplacementAndThenGoes(t *testing.T) {
	leader, r, log := filledPair(t, ShardConfig{SegmentBytes: 500})
	r.must(errors.Join(r.s.Close(), r.disk.Remove(r.list.Load().segments[0].path)))
	r.open()
	r.must(r.Reset(0))
	leader.flip(8, inRecords)
	leader.wantDamage("8-9")
	r.copyDamaged(leader)
	logs, replacement := r.s.setAside.Logs(), []copies.Verifier{r.VerifyCopy}
	if len(logs) != 1 || r.s.setAside.Discard(t.Context(), logs[0], replacement) == nil {
		t.Fatalf("%v: want one log that is kept while its replacement has damage", logs)
	}
	r.must(r.repairFirst([]Donor{r.donorAside}))
	r.must(r.s.setAside.Discard(t.Context(), logs[0], replacement))
	if logs := r.s.setAside.Logs(); len(logs) > 0 {
		t.Fatal(logs)
	}
	r.restart(disktest.CrashDrop)
	wantLog(t, r.Shard, log)
}

// deny makes a segment's file one that the broker may not open.
func (r *testReplica) deny(s *segment) {
	r.s.handles.forget(s)
	r.disk.Inject(disktest.Fault{Kind: disktest.KindOpen, Path: s.path, Times: -1, Err: syscall.EACCES})
}

func TestV102FilesThatCannotBeOpenedAreNeverReplaced(t *testing.T) {
	leader, r, log := filledPair(t, ShardConfig{SegmentBytes: 1, CleanupCompact: true})
	third := newReplica(t, 3, ShardConfig{CleanupCompact: true})
	for _, replica := range []*testReplica{leader, r} {
		replica.must(replica.s.checkpointer.checkpointAll(replica.s.all()))
		replica.deny(replica.list.Load().segments[1])
		replica.wantDamage("2-3")
	}
	third.copyDamaged(leader)
	for _, replica := range []*testReplica{r, third} {
		if err := replica.repairAll(leader); !errors.Is(err, ErrUnreadableCopy) {
			t.Fatal(err)
		}
	}
	r.SetDamageState(r.Damage()[0], DamageLost)
	if plan, _ := r.planCompaction(math.MaxInt64); plan.segments != nil {
		t.Fatal("compaction may pass the file")
	}
	before := r.list.Load()
	r.disk.ClearFaults()
	r.must(r.repairAll())
	if wantLog(t, r.Shard, log); r.list.Load() != before {
		t.Fatal("an intact file was rewritten")
	}
}

func TestV102RewriteKeepsUnreadableRecordsThatHaveNoOtherCopy(t *testing.T) {
	leader, r, log := filledPair(t, ShardConfig{})
	leader.flip(4, inRecords)
	r.deny(r.list.Load().active())
	if err := r.repairAll(leader); !errors.Is(err, ErrUnfitCopy) {
		t.Fatal(err)
	}
	r.disk.ClearFaults()
	r.must(r.repairAll())
	wantLog(t, r.Shard, log)
}

func TestPurgedTombstoneMattersOnlyIfItsKeyIsLeft(t *testing.T) {
	for first, want := range map[string]error{"kept=1": nil, "secret=0": ErrUnfitCopy} {
		leader, r := newPair(t, ShardConfig{CleanupCompact: true})
		leader.put(first)
		leader.put("secret", "other=1")
		leader.put("last=1")
		r.catchUp(leader)
		leader.SetTombstoneBound(3)
		leader.compact()
		leader.compact()
		r.flip(1, inRecords)
		if err := r.repairAll(leader); !errors.Is(err, want) {
			t.Fatalf("after %s: %v, want %v; the donor has %s", first, err, want, keyedLog(t, leader.Shard))
		}
	}
}

func TestDonorNeedNotCompactIfNoTombstoneIsPurged(t *testing.T) {
	for purged, want := range map[bool]error{false: nil, true: ErrStaleCopy} {
		leader, donor := newPair(t, ShardConfig{CleanupCompact: true})
		donors(leader, donor)
		leader.put("kept=1", "secret=0")
		leader.put("secret", "other=1")
		leader.put("last=1")
		donor.catchUp(leader)
		if purged {
			leader.SetTombstoneBound(4)
			leader.compact()
			leader.compact()
		}
		leader.flip(0, inRecords)
		leader.wantDamage("0-1")
		r := newReplica(t, 3, leader.settings)
		donors(r)
		r.copyDamaged(leader)
		r.RaisePurged(4)
		if err := r.repairAll(donor); !errors.Is(err, want) {
			t.Fatalf("purged %v: %v, want %v", purged, err, want)
		}
	}
}

func TestLostSegmentOfTheCheckpointIsRepairedInPlace(t *testing.T) {
	leader, r, _ := filledPair(t, ShardConfig{})
	r.must(r.s.Registered(5))
	roll(r.Shard)
	leader.put("c=0")
	r.catchUp(leader)
	r.must(r.s.checkpointer.checkpointAll(r.s.all()))
	lost := r.list.Load().active().path
	leader.put("c=1")
	r.catchUp(leader)
	roll(r.Shard)
	leader.put("d=1")
	r.catchUp(leader)
	r.must(r.disk.Remove(lost))
	r.restart(disktest.CrashKeep)
	r.wantDamage("12-13")
	r.must(r.repairAll(leader))
	wantLog(t, r.Shard, keyedLog(t, leader.Shard))
}
