package datadir

import (
	"errors"
	"log/slog"
	"sync"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine"
	"millrace/engine/model"
)

// twoDisks returns a set of two simulated directories with one shard in the first.
func twoDisks(t *testing.T) (*Set, []*disktest.Disk, *engine.Shard) {
	disks := []*disktest.Disk{disktest.New(1), disktest.New(2)}
	d := &Set{list: []*directory{{path: "/first", fs: disks[0]}, {path: "/second", fs: disks[1]}}}
	for i, at := range d.list {
		var err error
		at.store, err = engine.Open(t.Context(), engine.Options{Dir: at.path, FS: disks[i], IndexFS: disks[i].PebbleFS()})
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(func() { d.StopMoves(); d.Close() })
	sh, err := d.list[0].store.EnsureShard(model.ShardID{Topic: model.TopicID{1}}, engine.ShardSpec{})
	if err := errors.Join(err, d.StartMoves(slog.New(slog.DiscardHandler))); err != nil {
		t.Fatal(err)
	}
	return d, disks, sh
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// stallSync calls start and returns when the disk's next fsync hangs, which it does until resume.
func stallSync(t *testing.T, disk *disktest.Disk, start func()) (resume func()) {
	until, before := make(chan struct{}), disk.Count(disktest.KindSync)
	resume = sync.OnceFunc(func() { close(until) })
	t.Cleanup(resume)
	disk.Inject(disktest.Fault{Kind: disktest.KindSync, Until: until})
	start()
	await(t, "an fsync", func() bool { return disk.Count(disktest.KindSync) > before })
	return resume
}

func wantSettledIn(t *testing.T, d *Set, id model.ShardID, want *engine.Store) {
	t.Helper()
	await(t, "the end of the moves", func() bool { to, _ := d.Moving(id); return to == nil })
	if got := d.Shard(id).Store(); got != want {
		t.Fatalf("the shard is in %s, want %s", got.Dir(), want.Dir())
	}
}

func TestMoveBackDuringTheSwapIsNotLost(t *testing.T) {
	d, disks, sh := twoDisks(t)
	first, second := d.list[0].store, d.list[1].store
	resume := stallSync(t, disks[1], func() { d.Move(sh, second, 0) })
	d.Move(sh, first, 0)
	if to, _ := d.Moving(sh.ID()); to != second {
		t.Error("a move that can no longer be cancelled is not shown")
	}
	sh.Follow(7)
	resume()
	await(t, "the first move", sh.Gone)
	wantSettledIn(t, d, sh.ID(), first)
	if now := d.Shard(sh.ID()); now.Leads() || now.State().LeaderEpoch != 7 {
		t.Error("a change of role during the move was lost")
	}
}

func TestMoveOfAStaleShardIsNotLost(t *testing.T) {
	d, _, sh := twoDisks(t)
	for _, i := range []int{1, 0, 1} {
		d.Move(sh, d.list[i].store, 0)
		wantSettledIn(t, d, sh.ID(), d.list[i].store)
	}
}

func TestShardEnsuredDuringItsDropSurvives(t *testing.T) {
	d, disks, old := twoDisks(t)
	dropped := make(chan error, 1)
	resume := stallSync(t, disks[0], func() { go func() { dropped <- d.Drop([]model.ShardID{old.ID()}, nil) }() })
	time.AfterFunc(10*time.Millisecond, resume)
	sh, err := d.Ensure(old.ID(), engine.ShardSpec{Config: &engine.ShardConfig{CompressAfter: engine.Forever}}, false)
	if err := errors.Join(err, <-dropped); err != nil || sh.Gone() || d.Shard(old.ID()) != sh {
		t.Fatalf("the new shard went with the old one (error %v)", err)
	}
}

func TestShardWithoutFilesHasTheWorstEvidence(t *testing.T) {
	d, disks, sh := twoDisks(t)
	if err := d.Registered(3); err != nil || d.Evidence(sh.ID(), 3) != Intact {
		t.Fatalf("not intact after registration (error %v)", err)
	}
	disks[1].Inject(disktest.Fault{Kind: disktest.KindSync})
	if d.list[1].store.SyncRecords() == nil || d.Evidence(sh.ID(), 3) != Lost {
		t.Fatal("a failed directory does not count")
	}
}
