package evidence

import (
	"errors"
	"log/slog"
	"testing"

	"millrace/diskio"
	"millrace/diskio/disktest"
	"millrace/engine/model"
)

const epoch = 5

var shard = model.ShardID{Partition: 1}

func load(t *testing.T, disk *disktest.Disk, boot string, start Start) *Keeper {
	t.Helper()
	k := New(Options{FS: disk, Dir: "/data", BootID: boot, Logger: slog.New(slog.DiscardHandler),
		Fail: func(err error) error { return err }, Failed: func() error { return nil }})
	if err := errors.Join(disk.MkdirAll("/data"), k.Load(start)); err != nil {
		t.Fatal(err)
	}
	return k
}

func registered(t *testing.T) (*Keeper, *disktest.Disk) {
	t.Helper()
	disk := disktest.New(1)
	k := load(t, disk, "first", Start{})
	if err := k.Registered(epoch, nil); err != nil {
		t.Fatal(err)
	}
	return k, disk
}

func TestLevelFollowsFromTheLastStopAndNeverRises(t *testing.T) {
	f := func(name, boot string, start Start, want Level) {
		t.Helper()
		_, disk := registered(t)
		for _, start := range []Start{start, {Place: start.Place, Clean: true}} {
			if got := load(t, disk, boot, start).Level(shard, epoch); got != want {
				t.Errorf("%s, at the start %+v: level %d, want %d", name, start, got, want)
			}
		}
	}
	f("kill", "first", Start{}, Intact)
	f("clean reboot", "second", Start{Clean: true}, Intact)
	f("power cut", "second", Start{}, Synced)
	f("blind recovery", "first", Start{Blind: true}, Lost)
	f("snapshot", "first", Start{MayBeRestored: true}, Lost)
	f("copy of a running broker", "first", Start{Place: diskio.Place{Inode: 9}}, Lost)
	f("copy of a stopped broker", "first", Start{Place: diskio.Place{Inode: 9}, Clean: true}, Intact)
}

func TestRemovedShardAloneIsLost(t *testing.T) {
	k, disk := registered(t)
	k.Mark(shard)
	k = load(t, disk, "first", Start{})
	if removed, other := k.Level(shard, epoch), k.Level(model.ShardID{}, epoch); removed != Lost || other != Intact {
		t.Errorf("the removed shard has level %d, and another %d", removed, other)
	}
}

func TestLossIsSavedBeforeItsTracesAreCleared(t *testing.T) {
	k, disk := registered(t)
	saved := false
	k.AfterRecovery(func() { saved = load(t, disk, "first", Start{}).IsLost(shard) })
	k.Lose(shard)
	k.EndRecovery()
	if !saved {
		t.Error("a start at that moment would not know of the loss")
	}
}

func TestOnlyAnOwnRegistrationIsAdopted(t *testing.T) {
	for incarnation, want := range map[[16]byte]Level{{1}: Intact, {2}: Lost} {
		k, disk := registered(t)
		if err := k.Registering([16]byte{1}); err != nil {
			t.Fatal(err)
		}
		k = load(t, disk, "first", Start{})
		k.Adopt(epoch+1, incarnation)
		if got := k.Level(shard, epoch+1); got != want {
			t.Errorf("incarnation %x: level %d, want %d", incarnation, got, want)
		}
	}
}
