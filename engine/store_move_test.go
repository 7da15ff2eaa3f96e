package engine

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"millrace/diskio/disktest"
)

// movePair is two stores on one simulated disk.
type movePair struct{ a, b *testStore }

func openPair(t *testing.T, disk *disktest.Disk) (p movePair, err error) {
	open := func(dir string) (*testStore, error) {
		sink := newTestSink()
		o := Options{Dir: dir, FS: disk, IndexFS: disk.PebbleFS(), ReserveBytes: 1, Sinks: []Sink{sink}, CheckpointInterval: time.Hour}
		o.manualCompression = true
		s, err := Open(context.Background(), o)
		return &testStore{Store: s, t: t, dir: dir, fs: disk, sink: sink, opts: o}, err
	}
	p.a, err = open("/a")
	if err != nil {
		return p, err
	}
	p.b, err = open("/b")
	if err != nil {
		p.a.Close()
		return p, err
	}
	return p, ResolveMoves([]*Store{p.a.Store, p.b.Store})
}

func (p movePair) close() {
	p.a.Close()
	p.b.Close()
}

// filled makes a shard of three segments in the first store, with a producer and a log start, all of it durable.
func (p movePair) filled(t *testing.T) *Shard {
	sh := p.a.shard(1, ShardConfig{SegmentBytes: 600})
	for i := range 4 {
		a := appendOf(batchOf(2, 100, int64(i)))
		a.Header.ProducerID, a.Header.ProducerEpoch, a.Header.BaseSequence, a.Header.LastSequence = 7, 0, int32(2*i), int32(2*i+1)
		if err := sh.Submit(a, batchOf(2, 100, int64(i))); err != nil {
			t.Fatal(err)
		}
		if done := p.a.sink.wait(t, 1); done[0].Err != nil {
			t.Fatal(done[0].Err)
		}
	}
	if _, err := sh.DeleteRecords(1); err != nil {
		t.Fatal(err)
	}
	if err := p.a.checkpointer.checkpointAll([]*Shard{sh}); err != nil {
		t.Fatal(err)
	}
	return sh
}

// found returns the shard from whichever store has it. Exactly one must.
func (p movePair) found(t *testing.T) (*testStore, *Shard) {
	t.Helper()
	for i, s := range []*testStore{p.a, p.b} {
		if other := []*testStore{p.b, p.a}[i]; s.Holds(testID(1)) {
			if other.Holds(testID(1)) {
				t.Fatal("the shard is in both stores")
			}
			return s, s.shard(1, ShardConfig{SegmentBytes: 600})
		}
	}
	t.Fatal("the shard is in no store")
	return nil, nil
}

// wantMoved checks the log that filled wrote, and that appends continue at its end.
func wantMoved(t *testing.T, s *testStore, sh *Shard, want map[int64][]byte) {
	t.Helper()
	st := sh.State()
	if st.LogStart != 1 || st.LogEnd != 8 || st.Quarantined {
		t.Fatalf("%s: %+v", s.dir, st)
	}
	if got := readAll(t, sh, 1, 1<<20); !reflect.DeepEqual(got, want) {
		t.Fatalf("%s: %d records, want %d", s.dir, len(got), len(want))
	}
	if producers := sh.Producers(); len(producers) != 1 || producers[0].LastSequence != 7 {
		t.Fatalf("%s: producers %+v", s.dir, producers)
	}
	if a := s.append(sh, batchOf(1, 10, 9)); a.BaseOffset != 8 {
		t.Fatalf("%s: next append at %d", s.dir, a.BaseOffset)
	}
}

func TestMove(t *testing.T) {
	disk := disktest.New(1)
	p, err := openPair(t, disk)
	if err != nil {
		t.Fatal(err)
	}
	sh := p.filled(t)
	want := readAll(t, sh, 1, 1<<20)
	var progress MoveProgress
	if err := sh.Move(t.Context(), p.b.Store, nil, &progress); err != nil {
		t.Fatal(err)
	}
	if progress.Next.Load() != 8 || progress.Bytes.Load() < sh.Reader().LogBytes() || !sh.Gone() {
		t.Errorf("progress %d bytes, next %d, gone %v", progress.Bytes.Load(), progress.Next.Load(), sh.Gone())
	}
	if err := sh.Submit(appendOf(batchOf(1, 10, 1)), batchOf(1, 10, 1)); !errors.Is(err, ErrShardDeleted) {
		t.Errorf("an append where it was: %v", err)
	}
	sh.SetConfig(withDefaults(ShardConfig{SegmentBytes: 700})) // by a caller that looked the shard up before the move
	if got := p.b.Shard(testID(1)).Config().SegmentBytes; got != 700 {
		t.Errorf("a change that came while it moved is lost: segments of %d bytes", got)
	}
	s, moved := p.found(t)
	if s != p.b {
		t.Fatal("it is where it was")
	}
	wantMoved(t, s, moved, want)
	// Also move it back, move an empty shard, and move a dropped one.
	empty := p.a.shard(2, ShardConfig{})
	if err := empty.Move(t.Context(), p.b.Store, nil, &progress); err != nil {
		t.Fatal(err)
	}
	there := p.b.Shard(testID(2))
	if there == nil || p.b.append(there, batchOf(1, 10, 1)).BaseOffset != 0 {
		t.Error("a shard without records")
	}
	if err := p.b.DropShards(testID(2)); err != nil {
		t.Fatal(err)
	}
	if err := there.Move(t.Context(), p.a.Store, nil, &progress); !errors.Is(err, ErrShardDeleted) {
		t.Errorf("move of a dropped shard: %v", err)
	}
	p.close()
	p, err = openPair(t, disk)
	if err != nil {
		t.Fatal(err)
	}
	defer p.close()
	s, moved = p.found(t)
	if s != nil && moved.State().LogEnd != 9 {
		t.Errorf("after a stop: %+v", moved.State())
	}
}

// TestMoveCut cuts the power at each change that a move makes. Afterwards the log is complete in one store.
func TestMoveCut(t *testing.T) {
	modes := disktest.CrashModes()
	for n := int64(0); ; n++ {
		disk := disktest.New(uint64(n) + 1)
		p, err := openPair(t, disk)
		if err != nil {
			t.Fatal(err)
		}
		sh := p.filled(t)
		want := readAll(t, sh, 1, 1<<20)
		disk.CutAfter(n)
		var progress MoveProgress
		moveErr := sh.Move(t.Context(), p.b.Store, nil, &progress)
		cut := disk.IsCut()
		disk.Cut()
		p.close()
		disk = disk.Crash(modes[n%int64(len(modes))])
		p, err = openPair(t, disk)
		if err != nil {
			t.Fatalf("cut %d: %v", n, err)
		}
		s, found := p.found(t)
		t.Run(fmt.Sprint("cut ", n), func(t *testing.T) { wantMoved(t, s, found, want) })
		p.close()
		if !cut || t.Failed() {
			if moveErr != nil {
				t.Errorf("cut %d: %v", n, moveErr)
			}
			t.Logf("%d changes", n)
			return
		}
	}
}

// TestMoveFails fails the move's operations in the target store. The shard stays in its store and keeps serving.
func TestMoveFails(t *testing.T) {
	kinds := []disktest.Kind{disktest.KindCreate, disktest.KindMkdir, disktest.KindWrite, disktest.KindRename, disktest.KindSync}
	for _, kind := range kinds {
		disk := disktest.New(1)
		p, err := openPair(t, disk)
		if err != nil {
			t.Fatal(err)
		}
		sh := p.filled(t)
		want := readAll(t, sh, 1, 1<<20)
		disk.Inject(disktest.Fault{Kind: kind, Path: futureSuffix})
		var progress MoveProgress
		if err := sh.Move(t.Context(), p.b.Store, nil, &progress); err == nil {
			t.Errorf("kind %d: no error", kind)
		}
		disk.ClearFaults()
		s, found := p.found(t)
		if s != p.a || found != sh {
			t.Errorf("kind %d: it moved", kind)
		}
		wantMoved(t, s, sh, want)
		names, err := disk.List("/b")
		if err != nil || len(names) != 2 {
			t.Errorf("kind %d: left %v, %v", kind, names, err)
		}
		p.close()
	}
}

// Regression: the leftovers of an interrupted move were removed under their own name, which deleted the files of the shard's
// next move. They must be renamed first.
func TestRestOfAMoveIsSetAside(t *testing.T) {
	disk := disktest.New(1)
	if err := disk.MkdirAll("/b/" + testID(1).String() + futureSuffix); err != nil {
		t.Fatal(err)
	}
	removed := make(chan struct{})
	disk.Inject(disktest.Fault{Kind: disktest.KindRemove, Path: futureSuffix, Until: removed})
	p, err := openPair(t, disk)
	if err != nil {
		t.Fatal(err)
	}
	names, err := disk.List("/b")
	if err != nil || slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, futureSuffix) }) {
		t.Errorf("a new move would meet %v, %v", names, err)
	}
	close(removed)
	eventually(t, "the rest is removed", func() bool {
		names, err := disk.List("/b")
		return err == nil && !slices.ContainsFunc(names, func(name string) bool { return strings.Contains(name, futureSuffix) })
	})
	p.close()
}

// movedAndKept moves a shard to the second store, appends to it there, and closes both. The old copy could not be removed from
// the first.
func movedAndKept(t *testing.T, disk *disktest.Disk) movePair {
	t.Helper()
	p, err := openPair(t, disk)
	if err != nil {
		t.Fatal(err)
	}
	sh := p.filled(t)
	disk.Inject(disktest.Fault{Kind: disktest.KindRename, Path: filepath.Join("/a", testID(1).String())})
	var progress MoveProgress
	if err := sh.Move(t.Context(), p.b.Store, nil, &progress); err == nil {
		t.Fatal("no error")
	}
	if a := p.b.append(p.b.Shard(testID(1)), batchOf(5, 10, 9)); a.BaseOffset != 8 {
		t.Fatalf("append: %+v", a)
	}
	p.close()
	return p
}

// wantMovedAndKept checks that a start on both disks finds the shard in its new store, with all records appended there.
func wantMovedAndKept(t *testing.T, disk *disktest.Disk) {
	t.Helper()
	p, err := openPair(t, disk)
	if err != nil {
		t.Fatal(err)
	}
	defer p.close()
	if s, found := p.found(t); s != p.b || found.State().LogEnd != 13 {
		t.Errorf("%s: %+v", s.dir, found.State())
	}
}

// Regression: the old copy was chosen over a new one that the start could not read.
func TestMovedShardThatCannotBeRead(t *testing.T) {
	disk := disktest.New(1)
	movedAndKept(t, disk)
	disk.Inject(disktest.Fault{Kind: disktest.KindList, Path: filepath.Join("/b", testID(1).String())})
	p, err := openPair(t, disk)
	if err != nil {
		t.Fatal(err)
	}
	if s, found := p.found(t); s != p.b || !found.State().Quarantined {
		t.Errorf("%s: %+v", s.dir, found.State())
	}
	p.close()
	wantMovedAndKept(t, disk)
}

// Regression: the old copy was served and appended to when the new copy's disk was missing at the start.
func TestMovedShardWhoseDiskIsAway(t *testing.T) {
	disk := disktest.New(1)
	p := movedAndKept(t, disk)
	a, err := Open(t.Context(), p.a.opts)
	if err != nil {
		t.Fatal(err)
	}
	if err := ResolveMoves([]*Store{a, OpenOffline(p.b.opts, errors.New("away"))}); err != nil {
		t.Fatal(err)
	}
	if a.Holds(testID(1)) {
		t.Error("the old copy is taken for the log")
	}
	a.Close()
	wantMovedAndKept(t, disk)
}

// Regression: deleted records reappeared from the old copy, which had the same log end as the new one.
func TestMovedShardKeepsItsLogStart(t *testing.T) {
	disk := disktest.New(1)
	p, err := openPair(t, disk)
	if err != nil {
		t.Fatal(err)
	}
	var progress MoveProgress
	if err := p.filled(t).Move(t.Context(), p.b.Store, nil, &progress); err != nil {
		t.Fatal(err)
	}
	disk.Inject(disktest.Fault{Kind: disktest.KindRename, Path: filepath.Join("/b", testID(1).String())})
	if err := p.b.Shard(testID(1)).Move(t.Context(), p.a.Store, nil, &progress); err == nil {
		t.Fatal("no error")
	}
	if _, err := p.a.Shard(testID(1)).DeleteRecords(5); err != nil {
		t.Fatal(err)
	}
	p.close()
	p, err = openPair(t, disk)
	if err != nil {
		t.Fatal(err)
	}
	defer p.close()
	if s, found := p.found(t); found.State().LogStart != 5 {
		t.Errorf("%s: %+v", s.dir, found.State())
	}
}

// A move respects its rate limit, and can be cancelled at once while it is throttled.
func TestMoveKeepsToItsRate(t *testing.T) {
	p, err := openPair(t, disktest.New(1))
	if err != nil {
		t.Fatal(err)
	}
	defer p.close()
	sh := p.filled(t)
	want := readAll(t, sh, 1, 1<<20)
	ctx, cancel := context.WithCancel(t.Context())
	asked := 0
	var progress MoveProgress
	err = sh.Move(ctx, p.b.Store, func() int64 {
		asked++
		if asked > 2 { // beyond the first bytes
			cancel()
		}
		return 1
	}, &progress)
	if !errors.Is(err, context.Canceled) || sh.Gone() {
		t.Errorf("%v, gone %v", err, sh.Gone())
	}
	const rate = 2000
	var again MoveProgress
	began := time.Now()
	if err := sh.Move(t.Context(), p.b.Store, func() int64 { return rate }, &again); err != nil {
		t.Fatal(err)
	}
	// The last of the three segments, of 600 bytes at most, is not waited for.
	least := time.Duration(float64(again.Bytes.Load()-600) / rate * 0.9 * float64(time.Second))
	if took := time.Since(began); took < least {
		t.Errorf("%d bytes in %v at %d a second", again.Bytes.Load(), took, rate)
	}
	s, moved := p.found(t)
	wantMoved(t, s, moved, want)
}

func TestMoveStopsBeforeItFillsItsTarget(t *testing.T) {
	disk := disktest.New(1)
	p, err := openPair(t, disk)
	if err != nil {
		t.Fatal(err)
	}
	defer p.close()
	sh := p.filled(t)
	want := readAll(t, sh, 1, 1<<20)
	shrinks := true
	rate := func() int64 { // It is first asked when the copy has begun.
		if shrinks {
			disk.SetCapacity(disk.Used() + 100)
		}
		shrinks = false
		return 0
	}
	err = sh.Move(t.Context(), p.b.Store, rate, new(MoveProgress))
	disk.SetCapacity(1 << 30)
	if !errors.Is(err, ErrStorage) || !strings.Contains(err.Error(), "there is room for") {
		t.Errorf("got %v, want a refusal before the disk's own", err)
	}
	s, _ := p.found(t)
	wantMoved(t, s, sh, want)
}

func TestMoveCountsItsOwnBytesTowardsANearlyFullTarget(t *testing.T) {
	disk := disktest.New(1)
	p, err := openPair(t, disk)
	if err != nil {
		t.Fatal(err)
	}
	defer p.close()
	sh := p.filled(t)
	disk.SetCapacity(disk.Used() + p.b.opts.ReserveBytes + NearlyFullMargin(0) + sh.Reader().LogBytes()/4)
	p.b.space.Check()

	err = sh.Move(t.Context(), p.b.Store, nil, new(MoveProgress))
	disk.SetCapacity(1 << 30)
	if !errors.Is(err, ErrStorage) {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestMoveCopiesAgainWhatIsRepairedMeanwhile(t *testing.T) {
	disk := disktest.New(1)
	p, err := openPair(t, disk)
	if err != nil {
		t.Fatal(err)
	}
	defer p.close()
	sh := p.filled(t)
	want, first := readAll(t, sh, 1, 1<<20), sh.list.Load().segments[0]
	position, intact := first.published.Load()-1, make([]byte, 1)
	file, err := disk.Open(first.path)
	if err == nil {
		defer file.Close()
		_, err = file.ReadAt(intact, position)
	}
	if err == nil {
		err = sh.overwriteAt(first, []byte{^intact[0]}, position)
	}
	var progress MoveProgress
	repaired := false
	rate := func() int64 {
		if !repaired && progress.Bytes.Load() > position {
			repaired, err = true, errors.Join(err, sh.overwriteAt(first, intact, position))
		}
		return 0
	}
	if moveErr := sh.Move(t.Context(), p.b.Store, rate, &progress); moveErr != nil || err != nil || !repaired {
		t.Fatal(moveErr, err, repaired)
	}
	s, moved := p.found(t)
	wantMoved(t, s, moved, want)
}
