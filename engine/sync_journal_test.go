package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine/inspect"
	"millrace/engine/model"
)

// journalRig is a store whose shards use the journal, with the values that each has acknowledged.
type journalRig struct {
	*testStore
	disk      *disktest.Disk
	fileBytes int64
	values    [4][][]byte
	tag       int64
}

func newJournalRig(t *testing.T, seed uint64, fileBytes int64) *journalRig {
	r := &journalRig{testStore: &testStore{t: t}, disk: disktest.New(seed), fileBytes: fileBytes}
	r.open()
	r.round(100)
	return r
}

func (r *journalRig) open() {
	r.testStore = simStore(r.t, r.disk, func(o *Options) {
		o.JournalRoundMin, o.JournalFileBytes = 1, r.fileBytes
		o.Now = func() time.Time { return time.UnixMilli(1e12) } // Segment headers then repeat as often as they can.
	})
}

func (r *journalRig) at(i int) *Shard {
	return r.shard(i, ShardConfig{FlushMessages: 1, SegmentBytes: 200 << 10})
}

// round appends a record to each shard, and returns the last error.
func (r *journalRig) round(size int) (failure error) {
	sent := 0
	for i := range r.values {
		sh := r.at(i)
		r.tag++
		b := batchOf(1, size, r.tag)
		a := appendOf(b)
		a.Owner, a.Slot = b, int32(i)
		if err := sh.Submit(a, b); err != nil {
			failure = err
		} else {
			sent++
		}
	}
	for _, a := range r.sink.wait(r.t, sent) {
		if a.Err != nil {
			failure = a.Err
		} else {
			r.values[a.Slot] = append(r.values[a.Slot], a.Owner.(*testBatch).values[0])
		}
	}
	return failure
}

func (r *journalRig) rounds(n int) {
	r.t.Helper()
	for range n {
		if err := r.round(100); err != nil {
			r.t.Fatal(err)
		}
	}
}

func (r *journalRig) stop(mode disktest.CrashMode) {
	r.disk.Cut()
	r.Close()
	r.disk = r.disk.Crash(mode)
}

func (r *journalRig) crash(mode disktest.CrashMode) {
	r.t.Helper()
	r.stop(mode)
	r.open()
	r.check(mode, 0)
}

// check compares the logs with what was acknowledged. Each may have that many further records, whose outcome was unknown.
func (r *journalRig) check(mode disktest.CrashMode, doubtful int) {
	r.t.Helper()
	for i, want := range r.values {
		got := readAll(r.t, r.at(i), 0, 1<<20)
		if len(got) > len(want)+doubtful || len(got) < len(want) {
			r.t.Fatalf("%v: shard %d has %d records of %d", mode, i, len(got), len(want))
		}
		r.values[i] = nil
		for offset := range len(got) {
			if offset < len(want) && !bytes.Equal(got[int64(offset)], want[offset]) {
				r.t.Fatalf("%v: shard %d has another record at %d", mode, i, offset)
			}
			r.values[i] = append(r.values[i], got[int64(offset)])
		}
	}
}

func (r *journalRig) files() []string {
	names, _ := r.disk.List("/data/journal")
	return names
}

func TestJournalStandsInForSegments(t *testing.T) {
	for _, mode := range disktest.CrashModes() {
		r := newJournalRig(t, 1, 0)
		r.disk.Inject(disktest.Fault{Kind: disktest.KindSync, Path: ".msg", Times: -1})
		r.rounds(50)
		if n := r.metrics.JournalEntries.Load(); n != 50*4 {
			t.Errorf("%d entries", n)
		}
		r.crash(mode)
		if len(r.files()) > 0 {
			t.Errorf("a start left %v", r.files())
		}
		r.crash(disktest.CrashDrop)
	}
}

func TestJournalIsGoneAfterACleanStop(t *testing.T) {
	r := newJournalRig(t, 1, 0)
	r.rounds(5)
	if err := r.Close(); err != nil || len(r.files()) > 0 || r.metrics.JournalSize.Load() != 0 || r.pool.Leased() != 0 {
		t.Fatalf("%v; files %v, %d bytes leased", err, r.files(), r.pool.Leased())
	}
	r.stop(disktest.CrashDrop)
	r.open()
	r.check(disktest.CrashKeep, 0)
}

func TestJournalNeedsRoom(t *testing.T) {
	r := newJournalRig(t, 1, 0)
	r.disk.SetCapacity(100 << 20)
	r.space.Check()
	r.rounds(5)
	if n := r.metrics.JournalEntries.Load(); n > 0 {
		t.Errorf("%d entries", n)
	}
	r.crash(disktest.CrashDrop)
}

func TestJournalRevivesNothing(t *testing.T) {
	for name, remove := range map[string]func(*Shard) error{
		"truncate": func(sh *Shard) error { return sh.Truncate(0) },
		"reset":    func(sh *Shard) error { return sh.Reset(0) },
		"drop":     func(sh *Shard) error { return sh.store.DropShards(sh.id) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newJournalRig(t, 1, 0)
			r.rounds(10)
			for i := range r.values {
				if err := remove(r.at(i)); err != nil {
					t.Fatal(err)
				}
				r.values[i] = nil
			}
			r.rounds(2)
			r.crash(disktest.CrashKeep)
		})
	}
}

func TestJournalUnderDiskErrors(t *testing.T) {
	for _, c := range []struct {
		fault disktest.Fault
		fails bool
	}{
		{disktest.Fault{Kind: disktest.KindWrite, Path: "journal", Err: syscall.ENOSPC, WrittenBytes: 400, Times: 5}, false},
		{disktest.Fault{Kind: disktest.KindCreate, Path: "journal", Err: syscall.EMFILE, Times: -1}, false},
		{disktest.Fault{Kind: disktest.KindRemove, Path: "journal", Times: -1}, false},
		{disktest.Fault{Kind: disktest.KindWrite, Path: "journal"}, true},
		{disktest.Fault{Kind: disktest.KindSync, Path: "journal"}, true},
		{disktest.Fault{Kind: disktest.KindWrite, Path: ".msg", Times: -1}, true},
	} {
		for _, mode := range []disktest.CrashMode{disktest.CrashKeep, disktest.CrashDrop} {
			r := newJournalRig(t, 1, 64<<10)
			r.rounds(5)
			r.disk.Inject(c.fault)
			var err error
			for i := 0; err == nil && i < 100; i++ {
				err = r.round(1000)
			}
			if errors.Is(err, ErrStorage) != c.fails {
				t.Errorf("%+v: %v", c.fault, err)
			}
			r.stop(mode)
			r.open()
			r.check(mode, 1)
		}
	}
}

// The first append of a write fits into the active segment, and the second needs one that cannot be made.
func TestV83JournalGoesOnAfterAWriteThatFailedInPart(t *testing.T) {
	r := newJournalRig(t, 1, 0)
	for r.at(0).active.tail < 180<<10 {
		if err := r.round(10_000); err != nil {
			t.Fatal(err)
		}
	}
	r.disk.Inject(disktest.Fault{Kind: disktest.KindCreate, Path: ".msg", Err: syscall.ENOSPC})
	sh, small, large := r.at(0), batchOf(1, 100, -1), batchOf(1, 30_000, -2)
	sh.awaitReleased()
	sh.mu.Lock()
	sh.queued = true // hold the writer back, so that both go in one write
	sh.mu.Unlock()
	for _, b := range []*testBatch{small, large} {
		if err := sh.Submit(appendOf(b), b); err != nil {
			t.Fatal(err)
		}
	}
	sh.release()
	if done := r.sink.wait(t, 2); (done[0].Err == nil) == (done[1].Err == nil) {
		t.Fatalf("one append should fail: %v, %v", done[0].Err, done[1].Err)
	}
	r.values[0] = append(r.values[0], small.values[0])
	r.rounds(3)
	r.crash(disktest.CrashDrop)
}

func TestJournalOnAFullDisk(t *testing.T) {
	r := newJournalRig(t, 1, 0)
	r.rounds(20)
	r.disk.SetCapacity(r.disk.Used())
	for r.round(5000) == nil {
	}
	r.check(disktest.CrashKeep, 0)
	r.disk.SetCapacity(0)
	r.space.Check()
	if err := r.Failed(); err != nil {
		t.Fatal(err)
	}
	r.stop(disktest.CrashDrop)
	r.open()
	r.check(disktest.CrashDrop, 1)
}

func TestJournalOfALaterVersionStopsTheStart(t *testing.T) {
	r := newJournalRig(t, 1, 0)
	r.rounds(1)
	r.stop(disktest.CrashKeep)
	r.disk.Create("/data/journal/0000000000000001.v2")
	_, err := Open(context.Background(), Options{Dir: "/data", FS: r.disk, IndexFS: r.disk.PebbleFS()})
	if !errors.Is(err, model.ErrVersion) {
		t.Fatal(err)
	}
}

func TestInspectReadsTheJournal(t *testing.T) {
	r := newJournalRig(t, 1, 0)
	r.rounds(20)
	r.stop(disktest.CrashDrop)
	var got [][]byte
	err := inspect.Walk("/data", r.disk, &inspect.Visitor{
		Record: func(_ *inspect.SegmentInfo, _ *model.AppendHeader, r *model.Record) error {
			got = append(got, bytes.Clone(r.Value))
			return nil
		},
	})
	if err != nil || !slices.EqualFunc(got, slices.Concat(r.values[:]...), bytes.Equal) {
		t.Fatalf("%d records: %v", len(got), err)
	}
}

// Crashes hit appends, the removal of journal files, and the replay.
func TestJournalHistory(t *testing.T) {
	for seed := range shortened(histories(20)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			r := newJournalRig(t, seed, 8<<10<<random.IntN(6))
			for range 8 {
				if err := r.checkpointer.checkpointAll(r.all()); err != nil {
					t.Fatal(err)
				}
				r.disk.CutAfter(random.Int64N(600))
				for r.round(16<<random.IntN(10)) == nil {
				}
				mode := disktest.CrashModes()[random.IntN(len(disktest.CrashModes()))]
				r.stop(mode)
				r.disk.CutAfter(random.Int64N(40))
				if s, err := Open(context.Background(), Options{Dir: "/data", FS: r.disk, IndexFS: r.disk.PebbleFS()}); err == nil {
					r.Store = s
				}
				r.stop(mode)
				r.open()
				r.check(mode, 1)
			}
		})
	}
}

// commitTogether appends batches of the given sizes, each to the shard of its index, and returns how many of them the journal takes.
func (r *journalRig) commitTogether(sizes ...int) int64 {
	r.t.Helper()
	y := r.committers[0]
	release := make(chan struct{})
	r.disk.Inject(disktest.Fault{Kind: disktest.KindSync, Path: testID(9).String(), Until: release})
	before := r.metrics.JournalEntries.Load()
	submit := func(i, size int) {
		b := batchOf(1, size, 0)
		sh := r.at(i)
		if err := sh.Submit(appendOf(b), b); err != nil {
			r.t.Fatal(err)
		}
		sh.awaitReleased()
	}

	submit(9, 100_000)
	for taken := false; !taken; runtime.Gosched() {
		y.mu.Lock()
		taken = len(y.queue) == 0
		y.mu.Unlock()
	}
	for i, size := range sizes {
		submit(i%len(r.values), size)
	}
	close(release)
	r.sink.wait(r.t, 1+len(sizes))
	return r.metrics.JournalEntries.Load() - before
}

func TestJournalTakesLargerBundlesOnlyBesideMoreSmallOnes(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // The store then has one committer.
	f := func(want int64, sizes ...int) {
		t.Helper()
		if got := newJournalRig(t, 1, 0).commitTogether(sizes...); got != want {
			t.Errorf("batches of %v bytes: %d entries, want %d", sizes, got, want)
		}
	}
	f(4, 15_000, 15_000, 15_000, 15_000)
	f(0, 32_000, 32_000, 32_000, 32_000)
	f(1, 32_000, 32_000, 32_000, 100)
	f(4, 20_000, 10_000, 10_000, 10_000)
	f(3, 100, 100, 100, 100, 70_000) // The first shard is fsynced, with both its bundles.
}

// Crashes hit logs in which appends that wait for no fsync lie between those that do.
func TestJournalHistoryOfMixedAppends(t *testing.T) {
	for seed := range shortened(histories(10)) {
		random := rand.New(rand.NewPCG(seed, 1))
		r := newJournalRig(t, seed, 8<<10<<random.IntN(6))
		var sent [][]byte
		for range 6 {
			sh := r.shard(8, ShardConfig{SegmentBytes: 50 << 10})
			promised := len(sent)
			r.disk.CutAfter(random.Int64N(400))
			for {
				r.tag++
				b := batchOf(1, 16<<random.IntN(10), r.tag)
				a := appendOf(b)
				a.Durable = random.IntN(3) == 0
				sent = append(sent, b.values[0])
				if sh.Submit(a, b) != nil || r.sink.wait(t, 1)[0].Err != nil {
					break
				}
				if a.Durable {
					promised = len(sent)
				}
			}

			r.crash(disktest.CrashModes()[random.IntN(len(disktest.CrashModes()))])
			got := readAll(t, r.shard(8, ShardConfig{SegmentBytes: 50 << 10}), 0, 1<<20)
			if len(got) < promised {
				t.Fatalf("seed %d: %d records of %d", seed, len(got), promised)
			}
			sent = sent[:len(got)]
			for offset, value := range got {
				if !bytes.Equal(value, sent[offset]) {
					t.Fatalf("seed %d: another record at %d", seed, offset)
				}
			}
		}
	}
}
