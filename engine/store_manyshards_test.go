package engine

import (
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"

	"millrace/diskio/disktest"
	"millrace/engine/model"
)

type namedOwner string

func (namedOwner) Appended(*Append) {}

func submitAs(t *testing.T, request namedOwner, sh *Shard) {
	t.Helper()
	b := batchOf(1, 20, 0)
	a := appendOf(b)
	a.Owner = request
	if err := sh.Submit(a, b); err != nil {
		t.Fatal(err)
	}
}

func TestFirstAppendsOfManyShardsHoldNobodyUp(t *testing.T) {
	const many = 200
	disk := disktest.New(1)
	s := simStore(t, disk, func(*Options) {})
	open := s.shard(many, ShardConfig{})
	s.append(open, batchOf(1, 20, 0))
	created := make(chan struct{})
	disk.Inject(disktest.Fault{Kind: disktest.KindCreate, Path: ".msg", Times: -1, Until: created})
	func() {
		defer close(created)
		for i := range many {
			submitAs(t, "wide", s.shard(i, ShardConfig{}))
		}
		submitAs(t, "new", s.shard(many+1, ShardConfig{}))
		submitAs(t, "open", open)
		if a := s.sink.wait(t, 1)[0]; a.Owner != namedOwner("open") || a.Err != nil {
			t.Fatalf("while a file is created, %v finished with %v", a.Owner, a.Err)
		}
		submitAs(t, "wide", s.shard(0, ShardConfig{})) // while the opener has the shard
	}()
	done := s.sink.wait(t, many+2)
	if !slices.ContainsFunc(done, func(a *Append) bool { return a.Owner == namedOwner("new") && a.Err == nil }) {
		t.Error("the request for one new shard is not done")
	}
	wantValues(t, s.shard(0, ShardConfig{}), 0, 2)
}

func TestRequestsTakeTurnsAtTheOpener(t *testing.T) {
	o, shards := opener{waiting: map[Owner][]*Shard{}}, make([]Shard, 5)
	for i, request := range []namedOwner{"wide", "wide", "wide", "wide", "new"} {
		o.enqueue(request, &shards[i])
	}
	for turn, want := range []int{0, 4, 1, 2, 3} {
		if o.next() != &shards[want] {
			t.Fatalf("turn %d is not that of shard %d", turn, want)
		}
	}
}

func TestStopLeavesDeletedShardsToTheNextStart(t *testing.T) {
	const many = dropBatchShards + 10
	disk := disktest.New(1)
	s := simStore(t, disk, func(*Options) {})
	var ids []model.ShardID
	for i := range many + 1 {
		submitAs(t, "", s.shard(i, ShardConfig{}))
		ids = append(ids, testID(i))
	}
	s.sink.wait(t, many+1)
	dirs := func() int {
		names, err := disk.List(s.dir)
		if err != nil {
			t.Fatal(err)
		}
		return len(slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, "0") }))
	}
	s.GiveUp()
	if err := s.DropShards(ids[:many]...); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil || dirs() != many+1 {
		t.Fatalf("the stop left %d directories: %v", dirs(), err)
	}

	s = openTest(t, s.opts)
	if got := s.Orphans(); !s.Clean() || !slices.Equal(got, ids[many:]) {
		t.Fatalf("clean %v, recovered %v", s.Clean(), got)
	}
	s.append(s.shard(0, ShardConfig{}), batchOf(3, 20, 0)) // the same id again
	eventually(t, "deleted shards are removed", func() bool { return dirs() == 2 })
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = openTest(t, s.opts)
	wantValues(t, s.shard(0, ShardConfig{}), 0, 3)
	wantValues(t, s.shard(many, ShardConfig{}), 0, 1)
}

func TestDroppedPartitionsSpareTheOnesBetween(t *testing.T) {
	s := simStore(t, disktest.New(1), func(*Options) {})
	id := func(p int32) model.ShardID { return model.ShardID{Topic: testID(1).Topic, Partition: p} }
	for p := range int32(6) {
		if _, err := s.EnsureShard(id(p), ShardSpec{Record: true}); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(s.SyncRecords(), s.DropShards(id(4), id(0), id(3), id(1))); err != nil {
		t.Fatal(err)
	}
	if left, err := s.index.Load(); err != nil || len(left) != 2 || left[id(2)] == nil || left[id(5)] == nil {
		t.Fatalf("on record: %v, %v", left, err)
	}
}

func TestLateRecordOfAPlacementUndoesNeitherADropNorADeletion(t *testing.T) {
	s := simStore(t, disktest.New(1), nil)
	for n := range 3 {
		if _, err := s.EnsureShard(testID(n), ShardSpec{Record: true}); err != nil {
			t.Fatal(err)
		}
	}
	if early, err := s.index.Load(); err != nil || len(early) != 0 {
		t.Fatalf("EnsureShard has used the index store, which may stall: %v, %v", early, err)
	}

	trimmed := s.shard(1, ShardConfig{})
	s.append(trimmed, batchOf(4, 20, 0))
	_, err := trimmed.DeleteRecords(2)
	if err := errors.Join(err, s.DropShards(testID(2)), s.SyncRecords()); err != nil {
		t.Fatal(err)
	}
	if left, err := s.index.Load(); err != nil || len(left) != 2 || left[testID(0)] == nil || left[testID(1)].LogStart != 2 {
		t.Fatalf("on record: %v, %v", left, err)
	}
}

func TestRemovalIsRetriedWhenDescriptorsAreShort(t *testing.T) {
	disk := disktest.New(1)
	s := simStore(t, disk, func(*Options) {})
	if err := disk.MkdirAll("/gone"); err != nil {
		t.Fatal(err)
	}
	disk.Inject(disktest.Fault{Kind: disktest.KindRemove, Path: "/gone", Err: syscall.EMFILE})
	s.fileReaper.remove("/gone", true, 0)
	eventually(t, "the directory is removed", func() bool { _, err := disk.List("/gone"); return err != nil })
}
