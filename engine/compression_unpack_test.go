package engine

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine/chunkformat"
	"millrace/engine/model"
	"millrace/engine/patch"
	"millrace/engine/rewrite/worker"
)

// fillPacked appends and commits so many packed appends of records that shrink further when they are unpacked.
func (r *testReplica) fillPacked(codec model.Codec, appends, records int) {
	for range appends {
		var batch []string
		for n := r.State().LogEnd; len(batch) < records; n++ {
			random := rand.New(rand.NewPCG(uint64(n), 0))
			batch = append(batch, fmt.Sprintf(`k%d={"state":"%s","carrier":"%s","weight":%d,"note":"nothing to add to this"}`, n,
				[]string{"ordered", "sent", "delivered"}[random.IntN(3)], []string{"post", "courier"}[random.IntN(2)], random.IntN(10)))
		}
		putPacked(r.t, r.s, r.Shard, codec, -1, 0, batch...)
	}
	r.SetReplicatedEnd(r.State().LogEnd)
}

// fillRandom appends and commits so many packed appends that nothing shrinks.
func (r *testReplica) fillRandom(appends int) {
	random := rand.NewChaCha8([32]byte{byte(r.State().LogEnd)})
	for range appends {
		value := make([]byte, 4000)
		random.Read(value)
		putPacked(r.t, r.s, r.Shard, model.CodecLZ4, -1, 0, "k="+string(value))
	}
	r.SetReplicatedEnd(r.State().LogEnd)
}

func (r *testReplica) wantPacked(want int) {
	r.t.Helper()
	got := 0
	for _, h := range r.headers(r.State().LogStart) {
		if h.Packed() {
			got++
		}
	}
	if got != want {
		r.t.Fatalf("the log %q has %d packed appends, want %d", r.shape(), got, want)
	}
}

// fullSizeLeader returns a leader with chunks of the usual size.
func fullSizeLeader(t *testing.T, settings ShardConfig) *testReplica {
	r := &testReplica{t: t, disk: disktest.New(1), settings: settings, chunkBytes: chunkformat.ChunkBytes}
	r.open()
	r.Lead(0, Unreplicated)
	return r
}

// compressAsLevel15 seals the only segment and compresses it without unpacking, as feature level 15 has done.
func (r *testReplica) compressAsLevel15() {
	roll(r.Shard)
	r.must(r.s.Close()) // A checkpoint must lie behind the segment.
	r.open()
	r.SetReplicatedEnd(r.State().LogEnd)

	job := r.newRewrite(r.list.Load().segments[:1], r.truncations.Load())
	job.Format.Compress = true
	job.Format.Unpack = false
	c := newCompressor(r.s.Store)
	c.enabled.Store(true)
	defer c.team.StopWorkers()

	var err error
	c.team.Start(r.id, 0 /* inputBytes */, func(w *worker.Worker) error {
		_, err = w.Run(&job.Job, func(report *worker.Report) error {
			if report.Output == nil {
				return nil
			}
			return job.swapIn(report.Output)
		})
		return err
	})
	c.team.Finish()
	r.must(err)
}

func TestPackedAppendsAreUnpackedAtRest(t *testing.T) {
	for codec := model.CodecGzip; codec <= model.CodecMax; codec++ {
		r := fullSizeLeader(t, ShardConfig{})
		r.fillPacked(codec, 60, 20)
		want, arrived := r.canonical(r.stored()), r.Reader().DiskBytes()
		r.compress()

		for _, restart := range []func(disktest.CrashMode){func(disktest.CrashMode) {}, r.restart, r.loseIndexStore} {
			restart(disktest.CrashMix)
			r.wantShape("c0-1199")
			if !bytes.Equal(r.stored(), want) || 2*r.Reader().DiskBytes() > arrived {
				t.Fatalf("%v: the log has %d bytes on disk for %d, or is not canonical", codec, r.Reader().DiskBytes(), arrived)
			}
		}
	}
}

func TestWhatUnpackingDoesNotShrinkStaysPacked(t *testing.T) {
	r := fullSizeLeader(t, ShardConfig{})
	r.fillRandom(40)
	r.compress()
	r.wantShape("p0-39")

	// Behind a segment that has shrunk no sample is taken, and each chunk decides for itself.
	r = fullSizeLeader(t, ShardConfig{})
	r.fillPacked(model.CodecLZ4, 60, 20)
	r.compress()
	r.fillRandom(40)
	roll(r.Shard)
	before := r.Reader().DiskBytes()
	r.compress()
	r.wantShape("c0-1239")
	r.wantPacked(40)
	if after := r.Reader().DiskBytes(); after > before {
		t.Fatalf("the log has grown from %d to %d bytes", before, after)
	}

	r.fillRandom(40)
	r.compress()
	r.wantShape("c0-1239 p1240-1279")

	// A file of its own that has not shrunk is discarded.
	r = fullSizeLeader(t, ShardConfig{SegmentAge: time.Minute})
	r.fillPacked(model.CodecLZ4, 60, 20)
	r.compress()
	r.late.Add(int64(time.Hour))
	r.fillRandom(40)
	r.compress()
	r.wantShape("c0-1199 p1200-1239")
}

func TestChunksOfAnEarlierLevelAreUnpacked(t *testing.T) {
	r := fullSizeLeader(t, ShardConfig{})
	r.fillPacked(model.CodecLZ4, 400, 2)
	r.compressAsLevel15()
	r.wantShape("c0-799")
	r.wantPacked(400)
	want, before := r.stored(), r.Reader().DiskBytes()

	r.compress()
	r.wantShape("c0-799")
	r.wantPacked(0)
	r.wantStored(want)
	if after := r.Reader().DiskBytes(); 2*after > before {
		t.Fatalf("the log has gone from %d to %d bytes", before, after)
	}
}

func TestCompressedSegmentIsSampledOnce(t *testing.T) {
	r := fullSizeLeader(t, ShardConfig{})
	r.fill(400)
	r.compressAsLevel15()
	path := r.list.Load().segments[0].path
	r.compress()

	r.must(r.s.Close())
	r.open()
	r.SetReplicatedEnd(r.State().LogEnd)
	if s := r.list.Load().segments[0]; !s.settled.Load() || s.path != path || !s.compressed {
		t.Fatalf("the segment %s is now %+v", path, s.meta())
	}
}

func TestCrashAtAnyStepOfUnpackingChunksLeavesOneWholeCopy(t *testing.T) {
	for step, finished := int64(0), false; !finished; step++ {
		r := fullSizeLeader(t, ShardConfig{FlushMessages: 1})
		r.fillPacked(model.CodecLZ4, 60, 2)
		r.compressAsLevel15()
		r.wantShape("c0-119")
		want := r.stored()

		r.disk.CutAfter(step)
		r.compress()
		finished = !r.disk.IsCut()
		[]func(disktest.CrashMode){r.restart, r.loseIndexStore}[step%2](disktest.CrashMix)
		r.wantStored(want)
		r.SetReplicatedEnd(r.State().LogEnd)
		r.compress()
		r.wantPacked(0)
		r.wantStored(want)
	}
}

func TestQuietTopicOfSmallBatchesIsAsSmallAsIfTheyHadArrivedDecoded(t *testing.T) {
	atRest := func(codec model.Codec) int64 {
		r := fullSizeLeader(t, ShardConfig{CompressAfter: 5 * time.Minute})
		for range 8 {
			r.fillPacked(codec, 15, 40) // These fill a sixteenth of a chunk only once they are unpacked.
			r.late.Add(int64(time.Hour))
			r.compress()
		}
		r.wantShape("c0-4799")
		return r.Reader().DiskBytes()
	}
	if packed, decoded := atRest(model.CodecZstd), atRest(model.CodecNone); 10*packed > 11*decoded {
		t.Fatalf("the log has %d bytes at rest, and %d if nothing is packed", packed, decoded)
	}
}

func TestUnpackingMovesNoLimitOfASegment(t *testing.T) {
	const segmentBytes = 100_000
	r := fullSizeLeader(t, ShardConfig{CleanupCompact: true, SegmentBytes: segmentBytes})
	follower := newReplica(t, 2, r.settings)
	compacts := func(r *testReplica) bool {
		defer r.pauseCompression()()
		r.s.compressor.enabled.Store(true)
		defer r.s.compressor.enabled.Store(false)
		plan, _ := r.planCompaction(r.s.nowMillis())
		return len(plan.segments) > 0
	}

	var arrived int64
	for arrived < segmentBytes*8/10 {
		before := r.Reader().DiskBytes()
		r.fillPacked(model.CodecZstd, 30, 40)
		arrived += r.Reader().DiskBytes() - before
		r.compress()
		follower.catchUp(r)
	}

	r.restart(disktest.CrashKeep)
	r.Lead(1, Unreplicated)
	for _, r := range []*testReplica{r, follower} {
		r.wantShape(fmt.Sprint("c0-", r.State().LogEnd-1))
		got := r.Reader().ArrivedBytes()
		if compacts(r) || got < arrived || got > arrived+arrived/100 || r.Reader().LogBytes() < 3*segmentBytes {
			t.Fatalf("%d bytes count as %d, or are compacted already", arrived, got)
		}
	}

	r.fillPacked(model.CodecZstd, 60, 40)
	if !compacts(r) {
		t.Fatal("compaction is not due after segment.bytes")
	}
}

func TestCompactionOfBothFormsUnpacks(t *testing.T) {
	r := fullSizeLeader(t, ShardConfig{CleanupCompact: true})
	r.fillPacked(model.CodecLZ4, 60, 20)
	r.compress()
	r.fillPacked(model.CodecLZ4, 60, 20)
	putPacked(t, r.s, r.Shard, model.CodecZstd, -1, 0, "k3=new", "k1203=new")
	r.SetReplicatedEnd(r.State().LogEnd)
	arrived := r.Reader().ArrivedBytes()

	r.compact()
	r.wantShape("c0-2401")
	r.wantPacked(0)
	if log := keyedLog(t, r.Shard); strings.Count(log, "=") != 2400 || !strings.HasSuffix(log, "2401:k1203=new") {
		t.Fatalf("the log has %d records", strings.Count(log, "="))
	}
	if got := r.Reader().ArrivedBytes(); got > arrived+arrived/50 || got < arrived-arrived/50 {
		t.Fatalf("%d bytes count as %d once two records are gone", arrived, got)
	}
}

// pairInTwoForms returns a replica whose appends are packed, and one that has unpacked them.
func pairInTwoForms(t *testing.T, settings ShardConfig, prepare func(*testReplica)) (packed, unpacked *testReplica) {
	packed = newLeader(t, settings)
	unpacked = &testReplica{t: t, disk: disktest.New(2), settings: settings, chunkBytes: 4 << 10}
	unpacked.open()
	packed.fillPacked(model.CodecLZ4, 20, 4)
	putPacked(t, packed.s, packed.Shard, model.CodecLZ4, -1, 0, "k41=new", "last=1")
	packed.SetReplicatedEnd(82)
	unpacked.catchUp(packed)
	prepare(packed)
	prepare(unpacked)
	unpacked.compress()
	unpacked.wantShape("c0-81")
	unpacked.wantPacked(0)
	packed.wantPacked(21)
	return packed, unpacked
}

func TestRepairTakesEitherForm(t *testing.T) {
	for _, where := range []int64{inHeader, inRecords} {
		for _, compacted := range []bool{false, true} {
			prepare := func(r *testReplica) {
				roll(r.Shard)
				if compacted {
					r.compact()
				}
			}

			packed, unpacked := pairInTwoForms(t, ShardConfig{CleanupCompact: compacted}, prepare)
			want := packed.stored()
			unpacked.flip(40, where)
			unpacked.must(unpacked.repairAll(packed))
			unpacked.wantStored(want)
			unpacked.wantPacked(0)

			packed.flip(40, where)
			packed.must(packed.repairAll(unpacked))
			packed.wantPacked(20)
			for _, r := range []*testReplica{packed, unpacked} {
				r.restart(disktest.CrashMix)
				r.wantStored(want)
			}
		}
	}
}

// Nothing says how far an archive is compacted, so it serves a compacted log only with the very appends that are damaged.
func TestArchiveInTheOtherFormRepairsACompactedLog(t *testing.T) {
	packed, unpacked := pairInTwoForms(t, ShardConfig{CleanupCompact: true}, (*testReplica).compact)
	for _, pair := range [][2]*testReplica{{unpacked, packed}, {packed, unpacked}} {
		r, archive := pair[0], pair[1].stored()
		r.s.SetUpkeep(Upkeep{CleanInterval: math.MaxInt64})
		r.flip(40, inRecords)
		r.must(r.Reader().VerifyAll())
		r.must(r.repairFirst([]Donor{func(q patch.Request) (patch.Offer, error) { return patch.OfferArchived(archive, r.identity, q), nil }}))
		r.wantDamage("")
		r.wantStored(archive)
	}
}

// In a compacted log, an archive repairs a chunk only if its appends can be brought to the chunk's size.
func TestChunkWithALargeBatchIsRepairedFromAPackedCopy(t *testing.T) {
	var large []string // 7 MB
	for n := range 7000 {
		large = append(large, fmt.Sprintf("large%d=%s", n, strings.Repeat(fmt.Sprintf("%010d", n), 100)))
	}

	f := func(name string, smallAppends int, asRelease11 bool, wantPacked int) {
		t.Run(name, func(t *testing.T) {
			settings := ShardConfig{CleanupCompact: true}
			leader := newLeader(t, settings)
			leader.fillPacked(model.CodecLZ4, smallAppends, 20)
			putPacked(t, leader.s, leader.Shard, model.CodecZstd, -1, 0, large...)
			end := leader.State().LogEnd
			leader.SetReplicatedEnd(end)
			archive := leader.stored()

			r := &testReplica{t: t, disk: disktest.New(2), settings: settings, chunkBytes: chunkformat.ChunkBytes}
			r.open()
			if asRelease11 { // It unpacked up to 32 MiB.
				r.must(appendStored(r.Shard, r.canonical(archive)))
			}
			r.catchUp(leader)
			r.compact()
			r.compress()
			r.wantShape(fmt.Sprint("c0-", end-1))
			r.wantPacked(wantPacked)

			r.s.SetUpkeep(Upkeep{CleanInterval: math.MaxInt64})
			r.flip(0, inRecords)
			r.wantDamage(fmt.Sprint("0-", end-1))
			r.must(r.repairFirst([]Donor{func(q patch.Request) (patch.Offer, error) { return patch.OfferArchived(archive, r.identity, q), nil }}))
			r.restart(disktest.CrashMix)
			r.wantDamage("")
			r.wantStored(archive)
		})
	}
	f("unpacked by 0.11.0", 0, true /* asRelease11 */, 0)
	f("packed behind unpacked ones", 200, false /* asRelease11 */, 1)
}
