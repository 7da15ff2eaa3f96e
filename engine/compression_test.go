package engine

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/rewrite"
	"millrace/engine/unpacking"
)

// testChunkBytes is the size of a testReplica's chunks, which hold a few small appends.
const testChunkBytes = 1 << 10

// EnableCompression starts the store's own compressor.
func (s *Store) EnableCompression() {
	s.compressor.enabled.Store(true)
	signal(s.compressor.wake)
}

// compressNow compresses all that is due, in the place of the store's own compressor.
func compressNow(s *Store) {
	c := newCompressor(s)
	c.enabled.Store(true)
	defer c.team.StopWorkers()
	for _, sh := range s.all() {
		sh.compression.retryAt.Store(nil)
	}
	c.catchUp()
}

func (r *testReplica) compress() { compressNow(r.s.Store) }

// fill appends and commits so many records that shrink, one to an append.
func (r *testReplica) fill(records int) {
	for range records {
		n := r.State().LogEnd
		r.put(fmt.Sprintf(`k%d={"number":%d,"state":"delivered","note":"nothing to add to this"}`, n, n))
	}
	r.SetReplicatedEnd(r.State().LogEnd)
}

// shape describes the segments that have records: c is compressed, and p plain.
func (r *testReplica) shape() string {
	var parts []string
	for _, s := range r.Reader().Segments() {
		if s.End > s.Base {
			parts = append(parts, fmt.Sprintf("%c%d-%d", map[bool]rune{true: 'c', false: 'p'}[s.Compressed], s.Base, s.End-1))
		}
	}
	return strings.Join(parts, " ")
}

func (r *testReplica) wantShape(want string) {
	r.t.Helper()
	if got := r.shape(); got != want {
		r.t.Fatalf("the segments are %q, want %q", got, want)
	}
}

// stored returns all appends of the log.
func (r *testReplica) stored() (all []byte) {
	r.t.Helper()
	var s Stored
	defer s.Release()
	for at, end := r.State().LogStart, r.State().LogEnd; at < end; at = s.Next() {
		if err := r.Reader().ReadStored(&s, at, end, 700); err != nil {
			r.t.Fatalf("read at %d: %v", at, err)
		}
		all = append(all, s.Bytes()...)
	}
	return all
}

// canonical returns appends in their canonical form.
func (r *testReplica) canonical(appends []byte) []byte {
	return unpacking.Canonical(appends, r.identity, math.MaxInt32)
}

// wantStored compares the log with appends in either form.
func (r *testReplica) wantStored(want []byte) {
	r.t.Helper()
	if got := r.stored(); !bytes.Equal(r.canonical(got), r.canonical(want)) {
		r.t.Fatalf("the log %q has %d bytes that differ from the %d expected", r.shape(), len(got), len(want))
	}
}

// loseIndexStore restarts after a crash, without the index store.
func (r *testReplica) loseIndexStore(mode disktest.CrashMode) {
	r.crash(mode)
	r.must(r.disk.RemoveAll(filepath.Join(r.s.dir, "index")))
	r.open()
}

// compressedPair returns a leader whose first 40 records are compressed, in chunks of five or so, and a follower without records.
func compressedPair(t *testing.T, settings ShardConfig) (leader, follower *testReplica) {
	leader, follower = newPair(t, settings)
	leader.fill(40)
	leader.compress()
	leader.wantShape("c0-39")
	return leader, follower
}

func TestOldRecordsAreCompressedIntoOneFile(t *testing.T) {
	r, _ := newPair(t, ShardConfig{CompressAfter: time.Hour})
	r.fill(20)
	r.compress()
	r.wantShape("p0-19")

	r.late.Add(int64(20 * time.Minute))
	r.compress()
	r.fill(20)
	r.wantShape("p0-19 p20-39")

	r.late.Add(int64(40 * time.Minute))
	r.compress()
	r.wantShape("c0-19 p20-39")
	want := r.stored()

	r.late.Add(int64(20 * time.Minute))
	r.compress()
	r.wantShape("c0-39")
	r.wantStored(want)
	if s := r.Reader().Segments()[0]; 2*s.DiskBytes > s.ArrivedBytes {
		t.Fatalf("too little is saved: %+v", s)
	}

	for _, restart := range []func(disktest.CrashMode){r.restart, r.loseIndexStore} {
		restart(disktest.CrashMix)
		r.wantShape("c0-39")
		r.wantStored(want)
		r.wantReplayToAgree()
	}
}

func TestRecordsThatDoNotShrinkCostNoFiles(t *testing.T) {
	r, _ := newPair(t, ShardConfig{})
	random := rand.NewChaCha8([32]byte{})
	for range 10 {
		value := make([]byte, 4000)
		random.Read(value)
		r.put("k=" + string(value))
		r.SetReplicatedEnd(r.State().LogEnd)
		r.compress()
	}
	if segments := len(r.Reader().Segments()); segments != 1 || r.shape() != "p0-9" {
		t.Fatalf("%d segments: %s", segments, r.shape())
	}
}

func TestEveryReadOfACompressedLogIsAsBefore(t *testing.T) {
	r, _ := newPair(t, ShardConfig{})
	r.fill(30)
	r.put("big="+strings.Repeat("large ", 30_000), "big2="+strings.Repeat("larger ", 30_000), "small=1")
	r.fill(30)

	answers := func() (all []string) {
		var sp Span
		defer sp.Release()
		for offset := range r.State().LogEnd {
			r.must(r.Reader().ReadLoaded(&sp, offset, math.MaxInt64, 1))
			between, err := r.Reader().BytesBetween(offset, math.MaxInt64)
			r.must(err)
			at, stamp, epoch, found, err := r.Reader().OffsetForTimestamp(offset, 0)
			r.must(err)
			latest, _, _, _, err := r.Reader().MaxTimestamp(offset)
			r.must(err)
			all = append(all, fmt.Sprint(sp.Header, sp.AtBlock, sp.Offset, sp.Bytes(), between, at, stamp, epoch, found, latest))
		}
		return all
	}

	want, log := answers(), keyedLog(t, r.Shard)
	r.compress()
	r.wantShape("c0-62")
	for offset, got := range answers() {
		if got != want[offset] {
			t.Fatalf("the answers at offset %d differ", offset)
		}
	}
	wantLog(t, r.Shard, strings.TrimSpace(log))
}

func TestEventLoopsDecodeNothing(t *testing.T) {
	r, _ := compressedPair(t, ShardConfig{})
	var sp Span
	defer sp.Release()
	if err := r.Reader().Read(&sp, 0, 40, 1); !errors.Is(err, ErrNeedsLoad) || r.s.ChunkCache().Decodes() != 0 {
		t.Fatalf("a read on the loop returned %v", err)
	}

	r.must(r.Reader().ReadLoaded(&sp, 0, 40, 1))
	if allocations := testing.AllocsPerRun(100, func() { r.must(r.Reader().Read(&sp, 1, 40, 1)) }); allocations != 0 {
		t.Fatalf("a read of a decoded chunk makes %v allocations", allocations)
	}
	if decodes, charged := r.s.ChunkCache().Decodes(), sp.TakeDecoded(); decodes != 1 || charged <= sp.Len() || charged > testChunkBytes {
		t.Fatalf("%d chunks were decoded for reads in one, and %d bytes charged", decodes, charged)
	}
}

func TestReplayFillsTheCacheOnlyIfAnotherFollows(t *testing.T) {
	r, _ := newPair(t, ShardConfig{})
	r.fill(1000)
	r.compress()
	cache := r.s.ChunkCache()

	r.stored()
	chunks, alone := cache.Decodes(), cache.Bytes()
	r.stored()
	twice, followed := cache.Decodes(), cache.Bytes()
	if followed < 2*alone {
		t.Fatalf("of %d chunks, the cache has %d bytes after one replay and %d after two", chunks, alone, followed)
	}

	r.stored()
	if again := cache.Decodes() - twice; again > chunks/4 {
		t.Fatalf("the third replay has decoded %d of %d chunks", again, chunks)
	}
}

func TestLargeReadTakesSeveralChunks(t *testing.T) {
	r, _ := compressedPair(t, ShardConfig{})
	var sp Span
	defer sp.Release()
	r.must(r.Reader().ReadLoaded(&sp, 0, 40, 1<<20))
	if !bytes.Equal(sp.Bytes(), r.stored()) || sp.Limited() {
		t.Fatalf("the span has %d bytes", sp.Len())
	}

	sp.EndBefore(17)
	if _, last := model.PeekAppend(r.stored()[sp.Len():]); last != 17 {
		t.Fatalf("the span ends before offset %d, want 17", last)
	}
}

// twoSteps is a log whose first 20 records are plain, and then one whose next 20 are to extend them. Half of each are packed.
func twoSteps(t *testing.T, extends bool) (r *testReplica, want []byte) {
	r, _ = newPair(t, ShardConfig{FlushMessages: 1})
	r.fill(10)
	r.fillPacked(model.CodecLZ4, 5, 2)
	if extends {
		r.compress()
		r.fillPacked(model.CodecZstd, 5, 2)
		r.fill(10)
	}
	return r, r.stored()
}

func TestCrashAtAnyStepOfCompressionLeavesOneWholeCopy(t *testing.T) {
	for _, extends := range []bool{false, true} {
		for step, finished := int64(0), false; !finished; step++ {
			for i, mode := range disktest.CrashModes() {
				r, want := twoSteps(t, extends)
				r.disk.CutAfter(step)
				r.compress()
				finished = !r.disk.IsCut()
				if (int(step)+i)%2 == 0 {
					r.restart(mode)
				} else {
					r.loseIndexStore(mode)
				}

				r.wantStored(want)
				r.wantDamage("")
				r.Lead(5, Unreplicated)
				r.fill(10)
				want = r.stored()
				r.compress()
				r.restart(mode)
				r.wantStored(want)
				if strings.Contains(r.shape(), "p") {
					t.Fatalf("after a crash (%v) at step %d the log stays %s", mode, step, r.shape())
				}
			}
		}
	}
}

func TestFailedOperationOfCompressionLosesNothing(t *testing.T) {
	kinds := []disktest.Kind{disktest.KindOpen, disktest.KindCreate, disktest.KindRead, disktest.KindWrite, disktest.KindSync,
		disktest.KindRename}
	for _, extends := range []bool{false, true} {
		for _, kind := range kinds {
			for after := range int64(6) {
				r, want := twoSteps(t, extends)
				fault := disktest.Fault{Kind: kind, Path: ondisk.SegmentSuffix, After: after, WrittenBytes: 100}
				if after%2 == 0 {
					fault.Err = syscall.ENOSPC
				}
				remove := r.disk.Inject(fault)
				r.compress()
				remove()
				r.wantStored(want)

				r.restart(disktest.CrashMix)
				r.SetReplicatedEnd(r.State().LogEnd)
				r.compress()
				r.wantStored(want)
				if strings.Contains(r.shape(), "p") {
					t.Fatalf("after the fault %+v the log stays %s", fault, r.shape())
				}
			}
		}
	}
}

func TestOldIndexStoreFindsTheExtendedSegment(t *testing.T) {
	r, want := twoSteps(t, true /* extends */)
	roll(r.Shard)
	r.must(r.s.checkpointer.checkpointAll(r.s.all()))
	before := r.disk.Crash(disktest.CrashKeep)
	r.compress()
	r.crash(disktest.CrashKeep)

	index := filepath.Join(r.s.dir, "index")
	r.must(errors.Join(r.disk.RemoveAll(index), r.disk.MkdirAll(index)))
	for _, name := range before.Names(index) {
		b, err := ondisk.ReadFile(before, filepath.Join(index, name), 64<<20)
		r.must(errors.Join(err, ondisk.ReplaceFile(r.disk, filepath.Join(index, name), b, true)))
	}
	r.open()
	r.wantShape("c0-39")
	r.wantStored(want)
}

func TestAnyWrongByteCostsOneChunkAtMost(t *testing.T) {
	leader, r := newPair(t, ShardConfig{})
	leader.fill(20)
	r.catchUp(leader)
	r.compress()
	want := r.stored()

	for position := int64(0); position < r.list.Load().segments[0].diskBytes(); position += 7 {
		r.flipAt(r.list.Load().segments[0].path, position)
		r.restart(disktest.CrashKeep)

		var sp Span
		failed := 0
		for offset := range int64(20) {
			if err := r.Reader().ReadLoaded(&sp, offset, 20, 1); errors.Is(err, ErrCorrupt) {
				failed++
			} else if err != nil || sp.Header.BaseOffset != offset || !bytes.Contains(want, sp.Bytes()) {
				t.Fatalf("byte %d: the read at %d has %+v: %v", position, offset, sp.Header, err)
			}
		}
		sp.Release()

		eventually(t, "the damage is located", func() bool { return failed == 0 || len(r.Damage()) > 0 })
		damage := r.Damage()
		switch {
		case failed > 5 || len(damage) > 1 || (failed > 0 && damage[0].End-damage[0].Base != int64(failed)):
			t.Fatalf("byte %d: %d reads fail, and the damage is %+v", position, failed, damage)
		case failed == 0: // The header and the footer hold no records.
			r.flipAt(r.list.Load().segments[0].path, position)
		}
		r.must(r.repairAll(leader))
		r.wantShape("c0-19")
		r.wantStored(want)
	}
}

func TestChunksAreFoundWithoutTheFooter(t *testing.T) {
	r, _ := compressedPair(t, ShardConfig{})
	s := r.list.Load().segments[0]
	r.flipAt(s.path, s.diskBytes()-1)
	r.flipAt(s.path, ondisk.SegmentHeaderSize+20)
	r.restart(disktest.CrashKeep)

	r.must(r.Reader().VerifyAll())
	next, err := r.Reader().NextGoodOffset(0)
	if damage := r.Damage(); err != nil || next < 2 || next > 5 || len(damage) != 1 || damage[0].End != next {
		t.Fatalf("the next good offset is %d, and the damage %+v: %v", next, damage, err)
	}
}

func TestBadSectorInAChunkIsUnreadableAndRepaired(t *testing.T) {
	leader, r := newPair(t, ShardConfig{})
	leader.fill(200)
	r.catchUp(leader)
	r.compress()
	want := r.stored()

	s := r.list.Load().segments[0]
	r.restart(disktest.CrashKeep)
	r.must(r.disk.BreakSector(s.path, s.diskBytes()/2))
	r.must(r.Reader().VerifyAll())
	if damage := r.Damage(); len(damage) == 0 || !damage[0].Unreadable || damage[0].Base == 0 {
		t.Fatalf("the damage is %+v", damage)
	}
	r.must(r.repairAll(leader))
	r.wantStored(want)
}

func TestTruncationInsideAChunk(t *testing.T) {
	for cut := int64(1); cut < 12; cut++ {
		r, _ := compressedPair(t, ShardConfig{FlushMessages: 1})
		r.Follow(1)
		r.must(r.Truncate(cut))
		r.Lead(2, Unreplicated)
		r.fill(20)
		want, log := r.stored(), keyedLog(t, r.Shard)
		if strings.Count(log, "=") != int(cut)+20 {
			t.Fatalf("after a cut at %d the log is %s", cut, log)
		}

		r.compress()
		r.wantStored(want)
		r.loseIndexStore(disktest.CrashMix)
		r.wantStored(want)
	}
}

func TestNewReplicaStoresTheChunksOfItsLeader(t *testing.T) {
	leader, r := compressedPair(t, ShardConfig{})
	leader.fill(3)
	for r.State().LogEnd < leader.State().LogEnd {
		r.pull(leader, 600)
	}
	r.wantShape("c0-39 p40-42")
	if got, want := r.Reader().DiskBytes(), leader.Reader().DiskBytes(); got != want {
		t.Fatalf("the replica takes %d bytes, and its leader %d", got, want)
	}
	r.wantStored(leader.stored())
	r.wantReplayToAgree()
}

func TestConfirmedChunksSurviveAnyCrash(t *testing.T) {
	leader, _ := compressedPair(t, ShardConfig{})
	for step, finished := int64(0), false; !finished; step++ {
		for _, mode := range disktest.CrashModes() {
			r := newReplica(t, uint64(step), ShardConfig{})
			r.disk.CutAfter(step)
			var confirmed int64
			for !r.disk.IsCut() && confirmed < 40 {
				if r.pull(leader, 600); !r.disk.IsCut() {
					confirmed = r.State().LogEnd
				}
			}
			finished = confirmed == 40

			r.restart(mode)
			if end := r.State().LogEnd; end < confirmed {
				t.Fatalf("after a crash (%v) at step %d the log ends at %d, and %d was confirmed", mode, step, end, confirmed)
			}
			r.catchUp(leader)
			r.wantStored(leader.stored())
		}
	}
}

func TestCompactionKeepsALogCompressed(t *testing.T) {
	leader, r := compressedPair(t, ShardConfig{CleanupCompact: true})
	leader.put("k3=new", "k20=new")
	leader.SetReplicatedEnd(42)
	leader.compact()
	leader.wantShape("c0-41")
	log := keyedLog(t, leader.Shard)
	if strings.Count(log, "=") != 40 {
		t.Fatalf("the log is %s", log)
	}

	r.catchUp(leader)
	r.compress()
	r.wantShape("c0-41")
	wantLog(t, r.Shard, strings.TrimSpace(log))
}

func TestEarlyRollBringsNoEarlyCompaction(t *testing.T) {
	r, _ := compressedPair(t, ShardConfig{CleanupCompact: true, SegmentAge: time.Hour, MaxCompactionLag: math.MaxInt64})
	r.s.EnableCompression()
	if plan, _ := r.planCompaction(r.s.nowMillis()); len(plan.segments) > 0 {
		t.Fatal("records that would still be in the active segment are compacted")
	}
	r.late.Add(int64(time.Hour))
	if plan, due := r.planCompaction(r.s.nowMillis()); !due || len(plan.segments) != 1 {
		t.Fatal("compaction is not due after segment.ms")
	}
}

func TestBurstPushesOutNoHistoryThatFits(t *testing.T) {
	r, _ := compressedPair(t, ShardConfig{CleanupDelete: true, RetentionAge: Forever, RetentionBytes: -1, SegmentBytes: 10_000})
	config := r.Config()
	config.CompressAfter = time.Hour
	config.RetentionBytes = 9 * r.Reader().DiskBytes()
	r.SetConfig(&config)
	r.s.EnableCompression()

	r.fill(250)
	if r.Reader().DiskBytes() < 3*config.RetentionBytes/2 {
		t.Fatalf("the burst is too small: %d bytes", r.Reader().DiskBytes())
	}
	r.must(r.retain(r.s.nowMillis(), true /* byAge */))
	eventually(t, "the burst is compressed", func() bool { return strings.Count(r.shape(), "p") == 1 })
	r.must(r.retain(r.s.nowMillis(), true /* byAge */))
	if start := r.State().LogStart; start != 0 {
		t.Fatalf("the log starts at %d", start)
	}

	r.fill(600)
	eventually(t, "the limit applies to the compressed log", func() bool {
		r.must(r.retain(r.s.nowMillis(), true /* byAge */))
		return r.Reader().DiskBytes() < 3*config.RetentionBytes/2
	})
}

func TestFullDiskIsFreedByCompression(t *testing.T) {
	r, _ := newPair(t, ShardConfig{CompressAfter: time.Hour})
	for range 40 {
		r.put("k=" + strings.Repeat("the same words again and again ", 1000))
	}
	r.SetReplicatedEnd(40)
	want := r.stored()
	r.disk.SetCapacity(r.disk.Used() + 200<<10)
	r.s.space.SetSize(20 << 20)
	r.s.space.Check()
	r.s.EnableCompression()

	eventually(t, "the log is compressed", func() bool { return r.shape() == "c0-39" })
	r.wantStored(want)
}

func TestJobThatCannotFitIsNotBegun(t *testing.T) {
	r, want := twoSteps(t, true /* extends */)
	roll(r.Shard)
	r.must(r.s.checkpointer.checkpointAll(r.s.all()))
	r.disk.SetCapacity(r.disk.Used() + 100)

	writes := r.disk.Count(disktest.KindWrite)
	r.compress()
	if got := r.disk.Count(disktest.KindWrite) - writes; got != 0 || r.s.metrics.CompressionErrors.Load() != 1 {
		t.Fatalf("%d writes and %d errors", got, r.s.metrics.CompressionErrors.Load())
	}
	r.wantStored(want)
}

func TestTooLowEstimateDoesNotFillTheDisk(t *testing.T) {
	const reserve = 4 << 20
	// f compresses 5 MiB that do not shrink but are expected to. Meanwhile something else takes some of the free bytes.
	f := func(free, taken, wantLeft int64) {
		t.Helper()
		disk := disktest.New(1)
		s := openOnDisk(t, disk, reserve)
		sh := s.shard(0, ShardConfig{RetentionAge: Forever})
		random := rand.NewChaCha8([32]byte{})
		for tag := range int64(80) {
			b := batchOf(1, 64<<10, tag)
			_, _ = random.Read(b.values[0])
			s.append(sh, b)
		}
		roll(sh)
		if err := s.checkpointer.checkpointAll(s.all()); err != nil {
			t.Fatal(err)
		}
		s.journal.round(true /* all */)
		s.fileReaper.releaseTails()
		sh.compression.lastPermille.Store(10)

		var left atomic.Int64 // when the output was deleted
		disk.Before(func(k disktest.Kind, path string) {
			switch {
			case !strings.HasSuffix(path, ondisk.UnfinishedSuffix):
			case k == disktest.KindCreate:
				disk.SetCapacity(disk.Used() + free - taken)
			case k == disktest.KindRemove:
				bytes, _ := disk.Free(sh.dir)
				left.Store(bytes)
			}
		})
		disk.SetCapacity(disk.Used() + free)
		s.space.Check()
		compressNow(s.Store)

		if failed := s.metrics.CompressionErrors.Load(); failed != 1 || left.Load() < wantLeft {
			t.Errorf("%d jobs have failed and left %d of %d free bytes, want one that leaves %d", failed, left.Load(), free, wantLeft)
		}
		if plain := sh.list.Load().segments[0]; plain.sample.NeededBytes(1000) != 20 {
			t.Errorf("with %d free bytes, the next job does not wait for twice the room", free)
		}
	}
	f(200<<10, 0, 100<<10)
	f(reserve/4, 0, reserve/8)
	f(reserve*3/4, 0, reserve/4)
	f(reserve, reserve/2, reserve/4)
}

func TestCopyOfChunksEndsWhenOthersTakeItsRoom(t *testing.T) {
	const reserve = 1 << 20
	f := func(name string, run func(*testReplica) error) {
		t.Helper()
		r, _ := compressedPair(t, ShardConfig{CleanupCompact: true})
		r.s.Store.opts.ReserveBytes = reserve
		r.put("k3=new")
		r.SetReplicatedEnd(41)
		roll(r.Shard)
		want := r.stored()

		r.disk.Before(func(k disktest.Kind, path string) {
			if k == disktest.KindCreate && strings.HasSuffix(path, ondisk.UnfinishedSuffix) {
				r.disk.SetCapacity(r.disk.Used() + reserve/8)
			}
		})
		if err := run(r); !errors.Is(err, rewrite.ErrNoRoom) {
			t.Errorf("%s ends with %v", name, err)
		}
		r.wantStored(want)
	}
	f("compaction", func(r *testReplica) error { return cleanNow(t, r.s, r.Shard) })
	f("cutting down", func(r *testReplica) error { return r.dropHead(r.list.Load().segments[0], 20, 1000) })
}

func TestFollowerCompressesAtOnceBeyondItsLimit(t *testing.T) {
	const limit = 10_000
	leader, r := newPair(t, ShardConfig{RetentionBytes: -1, SegmentBytes: limit / 5, CompressAfter: time.Hour})
	config := r.Config()
	config.CleanupDelete, config.RetentionAge, config.RetentionBytes = true, Forever, limit
	r.SetConfig(&config)
	for range 20 {
		leader.fill(10)
		r.catchUp(leader)
		r.SetReplicatedEnd(r.State().LogEnd)
	}

	r.compress()
	if shape := r.shape(); !strings.HasPrefix(shape, "c0-") {
		t.Fatalf("the segments are %s", shape)
	}
}

func TestLagIsKnownWhileTheCompressorStandsStill(t *testing.T) {
	r, _ := newPair(t, ShardConfig{})
	defer r.pauseCompression()()
	r.s.EnableCompression()
	r.fill(40)
	r.late.Store(int64(time.Minute))
	if lag := r.Reader().Compression().LagMillis; lag != time.Minute.Milliseconds() {
		t.Fatalf("after a minute the lag is %d ms", lag)
	}
}

func TestChunksDoNotExtendASegmentThatAWithdrawnOneWouldCut(t *testing.T) {
	leader, r := compressedPair(t, ShardConfig{})
	r.pull(leader, 1)
	end := r.State().LogEnd

	var s Stored
	defer s.Release()
	r.must(leader.Reader().ReadStored(&s, end, 40, 1))
	remove := r.disk.Inject(disktest.Fault{Kind: disktest.KindWrite, Path: ondisk.SegmentSuffix, Err: syscall.ENOSPC})
	if appendStored(r.Shard, s.Bytes()) == nil {
		t.Fatal("the write has not failed")
	}
	remove()

	r.catchUp(leader)
	r.wantShape(fmt.Sprintf("c0-%d c%d-39", end-1, end))
}
