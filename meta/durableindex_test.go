package meta

import (
	"errors"
	"log/slog"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"millrace/diskio/lsm"
)

// An index that stayed too high would make the next start refuse a truncated log as damaged.
func TestDurableIndexIsLoweredAfterAFailedWrite(t *testing.T) {
	var full atomic.Bool
	disk := refusing(vfs.NewMem(), &full, durableName, syscall.ENOSPC, errorfs.OpFileWriteAt)
	o := &Options{FS: disk, Logger: slog.New(slog.DiscardHandler)}
	d, _, err := openDurable(o, "cluster")
	if err != nil {
		t.Fatal(err)
	}

	err = d.set(9)
	full.Store(true)
	err = errors.Join(err, d.set(10))
	full.Store(false)
	if err := errors.Join(err, d.lower(5, lsm.NewWaitFS(disk, o.Logger, "meta store")), d.close()); err != nil {
		t.Fatal(err)
	}

	if _, index, err := openDurable(o, "cluster"); index != 5 {
		t.Errorf("got index %d (%v), want 5", index, err)
	}
}

func TestLoweringTheDurableIndexWaitsForRoom(t *testing.T) {
	refusals := 0
	disk := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind != errorfs.OpFileWriteAt || refusals == 0 {
			return nil
		}
		refusals--
		return syscall.ENOSPC
	}))
	o := &Options{FS: disk, Logger: slog.New(slog.DiscardHandler)}
	wait := lsm.NewWaitFS(disk, o.Logger, "meta store")
	d, _, err := openDurable(o, "cluster")
	if err != nil {
		t.Fatal(err)
	}
	defer d.close()

	err = d.set(9)
	refusals = 1
	if err := errors.Join(err, d.lower(5, wait)); err != nil {
		t.Fatal(err)
	}
	if _, index, err := openDurable(o, "cluster"); index != 5 {
		t.Errorf("got index %d (%v), want 5", index, err)
	}

	refusals = 100
	wait.GiveUp()
	if err := d.lower(3, wait); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("at a stop with a full disk: got %v, want ENOSPC", err)
	}
}
