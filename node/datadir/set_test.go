package datadir

import (
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine"
	"millrace/engine/model"
)

// TestDirectoryFailsWhileServing checks that a failed fsync stops writes to that directory only, and that new shards go
// elsewhere.
func TestDirectoryFailsWhileServing(t *testing.T) {
	disks := []*disktest.Disk{disktest.New(1), disktest.New(2)}
	d := &Set{list: []*directory{{path: "/first"}, {path: "/second"}}}
	for i, at := range d.list {
		at.fs = disks[i]
		var err error
		at.store, err = engine.Open(t.Context(), engine.Options{
			Dir: at.path, FS: disks[i], IndexFS: disks[i].PebbleFS(), Logger: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	defer d.Close()
	ensure := func(partition int32) *engine.Shard {
		spec := engine.ShardSpec{TopicName: "a", Config: &engine.ShardConfig{SegmentBytes: 1 << 20, CompressAfter: engine.Forever}}
		sh, err := d.Ensure(model.ShardID{Topic: model.TopicID{1}, Partition: partition}, spec, false)
		if err != nil {
			t.Fatal(err)
		}
		return sh
	}
	for p := range int32(6) {
		ensure(p)
	}
	if n, _ := d.list[0].store.Count(); n != 3 {
		t.Errorf("%d of 6 shards are in the first of two directories with the same room", n)
	}
	disks[1].Inject(disktest.Fault{Kind: disktest.KindSync, Times: -1})
	if err := d.list[1].store.SyncRecords(); err == nil {
		t.Fatal("a failed sync is not told")
	}
	errs, all := d.Failed()
	if len(errs) != 1 || all || !errors.Is(errs[0], engine.ErrStorage) {
		t.Errorf("failed: %v, all %v", errs, all)
	}
	d.list[1].looked = d.list[1].looked.Add(-roomInterval)
	d.list[0].looked = d.list[0].looked.Add(-roomInterval)
	for p := range int32(6) {
		if sh := ensure(10 + p); sh.Store() != d.list[0].store {
			t.Errorf("partition %d is in the failed directory", 10+p)
		}
	}
}

// watchedDisk counts the calls of Free.
type watchedDisk struct {
	*disktest.Disk
	asked atomic.Int64
}

func (d *watchedDisk) Free(path string) (int64, error) {
	d.asked.Add(1)
	return d.Disk.Free(path)
}

// On a network file system even statfs may hang, and shards are placed while Raft applies a change.
func TestPlacementAsksNoDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &Set{list: []*directory{{path: "/small"}, {path: "/large"}}}
		disks := []*watchedDisk{{Disk: disktest.New(1)}, {Disk: disktest.New(2)}}
		for i, at := range d.list {
			disks[i].SetCapacity(int64(i+1) << 32)
			var err error
			at.store, err = engine.Open(t.Context(), engine.Options{
				Dir: at.path, FS: disks[i], IndexFS: disks[i].PebbleFS(), Logger: slog.New(slog.DiscardHandler),
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		defer d.Close()
		synctest.Wait()

		before := disks[0].asked.Load() + disks[1].asked.Load()
		if at := d.pick(model.ShardID{}, 1<<20); at.path != "/large" {
			t.Errorf("the shard goes to %s", at.path)
		}
		if asked := disks[0].asked.Load() + disks[1].asked.Load() - before; asked != 0 {
			t.Errorf("the disks were asked %d times", asked)
		}
	})
}

// TestPick checks that placement prefers clearly more free space, then fewer shards, and uses a cordoned directory only if all
// are cordoned.
func TestPick(t *testing.T) {
	const segment = 1 << 20
	dir := func(segments, shards int) *directory {
		return &directory{looked: time.Now().Add(time.Hour), room: int64(segments) * segment, shards: shards}
	}
	for name, c := range map[string]struct {
		list []*directory
		want []int // the directories chosen one after the other
	}{
		"the same room":         {[]*directory{dir(1000, 0), dir(1000, 0)}, []int{0, 1, 0, 1}},
		"a little more":         {[]*directory{dir(1000, 0), dir(1010, 0)}, []int{1, 0, 1, 0}},
		"a little more, filled": {[]*directory{dir(1000, 1), dir(1010, 4)}, []int{0, 0, 0, 1}},
		"much more":             {[]*directory{dir(1000, 0), dir(1100, 50)}, []int{1, 1, 1, 1}},
		"nearly full":           {[]*directory{dir(2, 9), dir(1, 0)}, []int{0, 1, 0, 1}},
		"none left":             {[]*directory{dir(-5, 0), dir(-2, 7)}, []int{1, 1, 1, 0, 1}},
	} {
		d := &Set{list: c.list}
		for i, want := range c.want {
			if got := slices.Index(d.list, d.pick(model.ShardID{}, segment)); got != want {
				t.Errorf("%s: shard %d goes to directory %d, want %d", name, i, got, want)
			}
		}
	}
	d := &Set{list: []*directory{dir(1000, 0), dir(10, 0)}}
	d.list[0].cordoned = true
	if d.pick(model.ShardID{}, segment) != d.list[1] {
		t.Error("a shard goes to a cordoned directory")
	}
	d.list[1].cordoned = true
	if d.pick(model.ShardID{}, segment) != d.list[0] {
		t.Error("where all directories are cordoned a shard does not go to the one with the most room")
	}
}

func TestV20PickPassesOverNearlyFullDirectories(t *testing.T) {
	const gib = 1 << 30
	dir := func(spare, total int64) *directory {
		return &directory{looked: time.Now().Add(time.Hour), spare: spare, room: spare, total: total}
	}
	f := func(what string, first, second *directory, wantInFirst int) {
		t.Helper()
		d := &Set{list: []*directory{first, second}}
		for range 120 {
			d.pick(model.ShardID{}, gib)
		}
		if first.shards != wantInFirst {
			t.Errorf("%s: the first directory gets %d of 120 shards, want %d", what, first.shards, wantInFirst)
		}
	}
	f("full", dir(-1<<20, 100*gib), dir(60*gib, 100*gib), 0)
	f("nearly full", dir(9*gib, 100*gib), dir(15*gib, 100*gib), 0)
	f("smaller than a segment", dir(gib/2, gib/2), dir(50*gib, 1000*gib), 0)
	f("full beside nearly full", dir(0, 100*gib), dir(gib/10, 100*gib), 0)
	f("both nearly full", dir(5*gib, 100*gib), dir(5*gib, 100*gib), 60)
	f("both have room", dir(40*gib, 100*gib), dir(60*gib, 100*gib), 50)
}

func TestPreferredDirectory(t *testing.T) {
	f := func(what string, spare int64, cordoned, want bool) {
		t.Helper()
		later := time.Now().Add(time.Hour)
		wished := &directory{store: new(engine.Store), looked: later, spare: spare, room: spare, cordoned: cordoned}
		d := &Set{list: []*directory{{looked: later, spare: 1 << 40, room: 1 << 40}, wished}}
		id := model.ShardID{Partition: 7}
		d.Prefer(id, wished.store)
		if d.pick(model.ShardID{}, 1) == wished || (d.pick(id, 1) == wished) != want || d.pick(id, 1) == wished {
			t.Errorf("%s: want the wish to be granted %v, for that shard alone and once", what, want)
		}
	}
	f("with room", 1<<30, false, true)
	f("full", 0, false, false)
	f("cordoned", 1<<30, true, false)
}
