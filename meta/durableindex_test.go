package meta

import (
	"errors"
	"log/slog"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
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
	if err := errors.Join(err, d.lower(5), d.close()); err != nil {
		t.Fatal(err)
	}

	if _, index, err := openDurable(o, "cluster"); index != 5 {
		t.Errorf("got index %d (%v), want 5", index, err)
	}
}
