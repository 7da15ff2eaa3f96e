package meta

import (
	"errors"
	"io/fs"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// refusing fails one kind of operation on the files whose paths contain a text, while on is set.
func refusing(disk vfs.FS, on *atomic.Bool, text string, errno syscall.Errno, kinds ...errorfs.OpKind) vfs.FS {
	return errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		for _, kind := range kinds {
			if on.Load() && op.Kind == kind && strings.Contains(op.Path, text) {
				return &fs.PathError{Op: "open", Path: op.Path, Err: errno}
			}
		}
		return nil
	}))
}

// withTables returns the options of a directory that has tables and has applied one command.
func withTables(t *testing.T, disk vfs.FS) Options {
	o := Options{Dir: "data/meta", FS: disk, NodeID: 1, Sync: true, Machines: map[uint8]Machine{1: &counter{}}}
	n := mustOpen(t, o)
	mustPropose(t, n, 1)
	closeSoon(t, n)
	closeSoon(t, mustOpen(t, o))
	return o
}

func TestUnreadableTableOfARunningNodeCostsNoChange(t *testing.T) {
	var broken atomic.Bool
	disk := vfs.NewMem()
	o := withTables(t, disk)
	o.FS = refusing(disk, &broken, ".sst", syscall.EIO, errorfs.OpFileRead, errorfs.OpFileReadAt)
	n := mustOpen(t, o)
	sum := mustPropose(t, n, 2)
	broken.Store(true)
	for i := 0; i < 100 && n.Failed() == nil; i++ { // Each flush adds a table, until a compaction reads them.
		if _, err := n.Propose(t.Context(), 1, number(0)); err == nil {
			_ = n.store.db.Flush()
		}
	}
	if err := n.Failed(); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "inspect --repair --data-dir data") {
		t.Fatalf("the node has failed with %v", err)
	}
	closeSoon(t, n)
	if r, err := RepairDir(t.Context(), o, false); err != nil || r.Damage == nil {
		t.Fatalf("the repair finds %+v, %v", r, err)
	}
	broken.Store(false) // The new directory has other sectors.
	if err := disk.Rename(o.Dir, "away"); err != nil {
		t.Fatal(err)
	}
	if _, err := RepairDir(t.Context(), o, true); err != nil {
		t.Fatal(err)
	}
	n = mustOpen(t, o)
	defer closeSoon(t, n)
	if got := mustPropose(t, n, 0); got != sum {
		t.Errorf("the sum is %d after the repair, and was %d", got, sum)
	}
}

func TestWrongOwnerIsNoDamageAndNamesItsChown(t *testing.T) {
	for _, file := range []string{".sst", ".log", "MANIFEST", durableName, lockFile} {
		var denied atomic.Bool
		o := withTables(t, refusing(vfs.NewMem(), &denied, file, syscall.EACCES, errorfs.OpOpen, errorfs.OpLock))
		denied.Store(true)
		_, started := Open(t.Context(), o)
		_, repaired := RepairDir(t.Context(), o, true)
		for _, err := range []error{started, repaired} {
			if err == nil || errors.Is(err, ErrDamaged) || errors.Is(err, ErrInUse) || !strings.Contains(err.Error(), "chown -R") {
				t.Errorf("%s: %v", file, err)
			}
		}
		denied.Store(false)
		closeSoon(t, mustOpen(t, o))
	}
}

func TestUnreadableCopyIsKeptWhenTheDirectoryIsGone(t *testing.T) {
	var broken atomic.Bool
	disk := vfs.NewMem()
	o := withTables(t, refusing(disk, &broken, copySuffix, syscall.EIO, errorfs.OpFileRead, errorfs.OpFileReadAt))
	want := string(contentOf(t, disk, o.Dir+copySuffix))
	broken.Store(true)
	if err := disk.RemoveAll(o.Dir); err != nil {
		t.Fatal(err)
	}
	closeSoon(t, mustOpen(t, o))
	names, _ := disk.List("data")
	for _, name := range names {
		if strings.HasPrefix(name, "meta.copy.damaged-") && string(contentOf(t, disk, "data/"+name)) == want {
			return
		}
	}
	t.Errorf("only %v are left", names)
}
