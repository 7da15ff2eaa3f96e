package meta

import (
	"errors"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"millrace/meta/cluster"
)

func TestEntryIsNotAcknowledgedIfTheDiskFailsDuringItsFsync(t *testing.T) {
	var failed atomic.Bool
	fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if failed.Load() && op.Kind == errorfs.OpFileWriteAt {
			return syscall.EIO
		}
		return nil
	}))
	n, err := Open(t.Context(), Options{Dir: "/meta", FS: fs, Sync: true, Machines: map[uint8]Machine{1: cluster.NewMachine()}})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	failed.Store(true)
	if _, err := n.Propose(t.Context(), 1, cluster.AllocateProducerIDs{Count: 1}.AppendCommand(nil)); !errors.Is(err, ErrFailed) {
		t.Errorf("got %v, want ErrFailed", err)
	}
}
