package engine

import (
	"bytes"
	"errors"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"millrace/diskio/disktest"
	"millrace/engine/evidence"
	"millrace/engine/setaside"
)

func newPair(t *testing.T, settings ShardConfig) (leader, follower *testReplica) {
	leader, follower = newReplica(t, 1, settings), newReplica(t, 2, settings)
	leader.Lead(0, Unreplicated)
	return leader, follower
}

// submit gathers one record with acks=1.
func (r *testReplica) submit() *Append {
	b := batchOf(1, 16, 1)
	a := appendOf(b)
	r.must(submitPastMaintenance(r.Shard, a, b))
	return a
}

type signalObserver chan struct{}

func (o signalObserver) LogMoved() { signal(o) }

func TestDeposedLeaderAcknowledgesNothing(t *testing.T) {
	r, moved := newReplica(t, 1, ShardConfig{}), make(signalObserver, 1)
	r.Lead(0, 0)
	r.SetObserver(moved)
	r.HoldAcks(true)
	held := r.submit()
	<-moved
	r.s.wantCompleted(nil)
	r.HoldAcks(false)
	r.s.wantCompleted(nil, held)

	until := make(chan struct{})
	r.disk.Inject(disktest.Fault{Kind: disktest.KindWrite, Path: ".msg", Until: until})
	r.submit()
	r.Follow(1)
	_, _, idle := r.Tail()
	close(until)
	if a := r.s.sink.wait(t, 1)[0]; a.Err != ErrNotLeader || a.BaseOffset != 1 || idle || r.Submit(a, nil) != ErrNotLeader {
		t.Fatalf("%+v, idle %v", a, idle)
	}
}

func TestReadStoredLeasesWholeAppendsWithinItsBounds(t *testing.T) {
	s, random := openTest(t, testOptions(t, t.TempDir())), rand.New(rand.NewPCG(1, 1))
	sh := s.shard(0, ShardConfig{})
	var appends [][]byte
	for i := range int64(60) {
		b := batchOf(4, 16<<random.IntN(14), i)
		s.append(sh, b)
		appends = append(appends, encodeStored(sh.identity, 4*i, 0, b))
	}
	var lease Stored
	defer lease.Release()
	for range 300 {
		from, upTo, most := random.IntN(60), 1+random.IntN(70), random.IntN(1<<20)
		var want []byte
		for i := from; i < min(upTo, 60) && (i == from || len(want)+len(appends[i]) <= most); i++ {
			want = append(want, appends[i]...)
		}
		err := sh.Reader().ReadStored(&lease, int64(4*from+random.IntN(4)), int64(4*upTo), most)
		if err != nil || !bytes.Equal(lease.Bytes(), want) {
			t.Fatalf("appends %d to %d in %d bytes: got %d, want %d (error %v)", from, upTo, most, lease.Len(), len(want), err)
		}
		got := make([]byte, len(want))
		if fd, position, ok := lease.File(); ok {
			syscall.Pread(fd, got, position)
		}
		if !bytes.Equal(got, want) {
			t.Fatal("File points to other bytes")
		}
	}
	if sh.Reader().Behind(0) != int64(len(slices.Concat(appends...))) || sh.Reader().Behind(239) == 0 || sh.Reader().Behind(240) != 0 {
		t.Errorf("behind by %d, %d and %d bytes", sh.Reader().Behind(0), sh.Reader().Behind(239), sh.Reader().Behind(240))
	}
}

func TestReplicationDoesNotAllocate(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector allocates")
	}
	s, sink := openTest(t, testOptions(t, t.TempDir())), &plainSink{done: make(chan *Append, 1)}
	s.SetSinks([]Sink{sink})
	leader, follower := s.shard(0, ShardConfig{}), openTest(t, testOptions(t, t.TempDir())).shard(0, ShardConfig{})
	moved, done, b := make(signalObserver, 1), make(storedWaiter, 1), batchOf(10, 100, 1)
	leader.Lead(0, 0)
	leader.SetObserver(moved)
	follower.Follow(0)
	a, lease := appendOf(b), new(Stored)
	a.RequireHighWatermark = true
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	allocations := testing.AllocsPerRun(300, func() {
		must(leader.Submit(a, b))
		<-moved
		end, _, _ := follower.Tail()
		must(leader.Reader().ReadStored(lease, end, math.MaxInt64, int(end%20)<<10))
		must(follower.AppendStored(lease.Bytes(), done))
		must(<-done)
		must(follower.Fault())
		lease.Release()
		leader.SetReplicatedEnd(lease.Next())
		must((<-sink.done).Err)
	})
	if allocations > 0 {
		t.Errorf("%v allocations for a replicated append", allocations)
	}
}

func TestTombstoneWaitsForAllReplicas(t *testing.T) {
	r := newReplica(t, 1, ShardConfig{CleanupCompact: true})
	r.Lead(0, Unreplicated)
	r.put("a=1", "a")
	r.put("b=2")
	f := func(bound int64, wantDue bool, wantRecords int) {
		t.Helper()
		r.SetTombstoneBound(bound)
		_, due := r.planCompaction(r.s.nowMillis())
		r.compact()
		if n := len(readAll(t, r.Shard, 0, 1<<20)); due != wantDue || n != wantRecords {
			t.Fatalf("due %v, %d records", due, n)
		}
	}
	r.compact()
	f(0, false, 2)
	r.must(r.s.Close())
	r.open()
	f(0, true, 2)
	f(1, false, 2)
	f(3, true, 1)
}

func TestFollowerDeletesOnlyBelowTheLeadersLogStart(t *testing.T) {
	leader, r := newPair(t, ShardConfig{})
	leader.put("a=1", "b=2")
	r.catchUp(leader)
	r.must(r.retain(math.MaxInt64/2, true))
	if r.State().LogStart != 0 {
		t.Fatal("a follower applied retention")
	}
	r.must(r.FollowLogStart(9))
	if r.State().LogStart != 2 || r.Reader().LogBytes() != 128 {
		t.Fatalf("%+v, %d bytes", r.State(), r.Reader().LogBytes())
	}
}

func TestProducerThatTheLeaderExpiredIsNoRetryAfterFailover(t *testing.T) {
	leader, r := newPair(t, ShardConfig{})
	leader.s.sendSequence(leader.Shard, 0, 0)
	leader.s.sendSequence(leader.Shard, 0, 1)
	leader.producers.Expire(math.MaxInt64, math.MaxInt)
	leader.s.sendSequence(leader.Shard, 0, 0)
	r.catchUp(leader)
	r.Lead(1, 0)
	if a := r.s.sendSequence(r.Shard, 0, 1); a.Duplicate {
		t.Fatal("a new batch was taken for a retry")
	}
}

func TestCheckpointNeverCommitsRecordsWrittenAfterATruncation(t *testing.T) {
	for n, finished := int64(0), false; !finished; n++ {
		r := newReplica(t, 1, ShardConfig{})
		r.Lead(0, 2)
		r.put("a=1")
		r.put("b=2")
		r.must(r.s.checkpointer.checkpointAll(r.s.all()))
		r.disk.CutAfter(n)
		finished = r.Truncate(1) == nil
		r.restart(disktest.CrashKeep)
		committed := r.Lead(1, 0)
		r.put("c=3")
		r.restart(disktest.CrashKeep)
		if r.State().HighWatermark != committed {
			t.Fatalf("cut after %d operations: %+v, want high watermark %d", n, r.State(), committed)
		}
	}
}

func TestResetHealsDamageWhereverItIsInterrupted(t *testing.T) {
	for n, finished := int64(0), false; !finished; n++ {
		leader, r := newPair(t, ShardConfig{})
		leader.put("a=1", "b=2")
		r.catchUp(leader)
		r.must(r.s.checkpointer.checkpointAll(r.s.all()))
		r.Reader().Verify(0)
		r.must(r.Fault())
		r.overwrite(260)
		r.MarkUnrepairable(2, ErrUnfitCopy)
		if !errors.Is(r.Fault(), ErrCorrupt) {
			t.Fatalf("fault %v", r.Fault())
		}
		r.disk.CutAfter(n)
		finished = r.Reset(0) == nil
		r.restart(disktest.CrashDrop)
		r.Reader().Verify(0)
		if r.Fault() != nil || r.Damage() != nil {
			r.MarkUnrepairable(2, ErrUnfitCopy)
			r.must(r.Reset(0))
		}
		r.catchUp(leader)
		r.restart(disktest.CrashKeep)
		r.must(r.Fault())
		wantLog(t, r.Shard, keyedLog(t, leader.Shard))
		if names, _ := r.disk.List("/data"); !strings.Contains(strings.Join(names, " "), setaside.DamagedSuffix) {
			t.Fatalf("the damaged files are gone: %v", names)
		}
	}
}

func TestFollowerGoesOnAfterAFullDisk(t *testing.T) {
	r := newReplica(t, 1, ShardConfig{})
	r.must(r.Reset(1))
	r.disk.Inject(disktest.Fault{Kind: disktest.KindWrite, Path: ".msg", After: 1, Err: syscall.ENOSPC})
	if err := appendStored(r.Shard, encodeStored(r.identity, 0, 3, batchOf(2, 16, 1))); !errors.Is(err, ErrStorage) {
		t.Fatal(err)
	}
	r.must(appendStored(r.Shard, encodeStored(r.identity, 1, 2, batchOf(2, 16, 1))))
	r.restart(disktest.CrashKeep)
	if end, epoch, _ := r.Tail(); end != 3 || epoch != 2 {
		t.Fatalf("ends at %d in epoch %d", end, epoch)
	}
}

func TestDroppedReplicaComesBackEmpty(t *testing.T) {
	leader, r := newPair(t, ShardConfig{})
	leader.put("a=1")
	for _, fails := range []bool{false, false, true} {
		r.catchUp(leader)
		if fails {
			r.disk.Inject(disktest.Fault{Kind: disktest.KindRename, Path: r.id.String()})
		}
		err := r.s.DropShards(r.id)
		r.ensure()
		if (err != nil) != fails || errors.Is(r.Fault(), ErrCorrupt) != fails || r.State().LogEnd != 0 {
			t.Fatalf("drop: %v, fault %v, %+v", err, r.Fault(), r.State())
		}
	}
	r.must(r.Reset(0))
	r.catchUp(leader)
}

func TestReadersTakeNoTruncationForDamage(t *testing.T) {
	r := newReplica(t, 1, ShardConfig{FileDeleteDelay: -1})
	var stop atomic.Bool
	var readers sync.WaitGroup
	defer readers.Wait()
	defer stop.Store(true)
	readers.Go(func() {
		var sp Span
		defer sp.Release()
		for ; !stop.Load(); runtime.Gosched() {
			st := r.State()
			err := r.Reader().ReadBlocking(&sp, st.LogEnd-1, math.MaxInt64, 1)
			r.Reader().Verify(st.LogEnd - 1)
			if st.LogStart > st.HighWatermark || st.HighWatermark > st.LogEnd ||
				err != nil && !errors.Is(err, ErrOffsetOutOfRange) || r.Fault() != nil || r.s.metrics.DamageFound.Load() > 0 {
				t.Errorf("%+v, read %v, fault %v", st, err, r.Fault())
				return
			}
		}
	})
	for i := range int64(100) {
		start := i % 3 * 2
		r.must(r.Reset(start))
		for j := range int64(3) {
			r.must(appendStored(r.Shard, encodeStored(r.identity, start+j, 0, batchOf(1, 16, i))))
		}
		r.must(r.Truncate(start + 1))
	}
}

func TestLostFirstSegmentIsFetchedAgain(t *testing.T) {
	leader, r := newPair(t, ShardConfig{SegmentBytes: 200})
	r.must(r.s.Registered(1))
	leader.put("a=1")
	leader.put("b=2")
	r.catchUp(leader)
	r.crash(disktest.CrashKeep)
	r.must(r.disk.Remove(r.list.Load().segments[0].path))
	r.open()
	if r.s.Evidence(r.id, 1) != evidence.Lost {
		t.Error("the loss is not reported")
	}
	r.catchUp(leader)
	wantLog(t, r.Shard, keyedLog(t, leader.Shard))
}

func TestLostFirstSegmentIsDamageAfterADiskFailure(t *testing.T) {
	leader, r := newPair(t, ShardConfig{SegmentBytes: 200})
	r.must(r.s.Registered(1))
	leader.put("a=1")
	leader.put("b=2")
	r.catchUp(leader)
	r.s.evidence.Revoke()
	r.crash(disktest.CrashKeep)
	r.must(r.disk.Remove(r.list.Load().segments[0].path))
	r.open()
	if r.needsNewCopy() == nil {
		t.Errorf("the log counts as whole from offset %d on", r.State().LogStart)
	}
}

func TestScanOfCompactedLogKeepsEpochBoundaries(t *testing.T) {
	r := newReplica(t, 1, ShardConfig{CleanupCompact: true})
	r.must(r.s.Registered(1))
	for i := range int32(6) {
		r.Lead(i/2, 6)
		r.put("a=1")
	}
	want := r.DescribeState()["epochs"]
	r.compact()
	r.must(errors.Join(r.s.Close(), r.disk.RemoveAll("/data/index")))
	r.open()
	if !slices.Equal(r.DescribeState()["epochs"], want) {
		t.Fatalf("%q, want %q", r.DescribeState()["epochs"], want)
	}
}

func TestMoveSurvivesTruncationAndReset(t *testing.T) {
	for _, rewind := range []func(*Shard, int64) error{(*Shard).Truncate, (*Shard).Reset} {
		leader, r := newPair(t, ShardConfig{})
		leader.put("a=1")
		leader.put("b=2")
		r.catchUp(leader)
		moved := make(signalObserver, 1)
		r.SetObserver(moved)
		duringCopy := sync.OnceValue(func() int64 { r.must(rewind(r.Shard, 1)); return 0 })
		r.must(r.Move(t.Context(), openSimulated(t, disktest.New(3)).Store, duringCopy, new(MoveProgress)))
		<-moved
		r.Shard = r.Current()
		r.catchUp(leader)
		if len(moved) == 0 || r.tombstoneBound.Load() != 0 {
			t.Error("the observer or the tombstone bound is lost")
		}
	}
}
