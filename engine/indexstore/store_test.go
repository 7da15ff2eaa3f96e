package indexstore

import (
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"millrace/diskio/lsm"
)

// withTable returns the options of a store with one table. While on is set, one kind of operation on tables fails.
func withTable(t *testing.T, on *atomic.Bool, kind errorfs.OpKind, errno syscall.Errno) *Options {
	o := &Options{Dir: "data", CacheBytes: 16 << 20, Logger: slog.New(slog.DiscardHandler), Now: time.Now, OnFail: func(error) {}}
	o.FS = errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if on.Load() && op.Kind == kind && filepath.Ext(op.Path) == lsm.TableSuffix {
			return &fs.PathError{Op: "use", Path: op.Path, Err: errno}
		}
		return nil
	}))
	x, _, err := Open(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(x.SetClean(true), x.DB.Flush(), x.Close()); err != nil {
		t.Fatal(err)
	}
	return o
}

func TestWrongOwnerCostsNoRebuild(t *testing.T) {
	var denied atomic.Bool
	o := withTable(t, &denied, errorfs.OpOpen, syscall.EACCES)
	denied.Store(true)
	if _, _, err := Open(t.Context(), o); err == nil || !strings.Contains(err.Error(), "chown -R") {
		t.Fatalf("Open returns %v", err)
	}
	denied.Store(false)
	x, fresh, err := Open(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	defer x.Close()
	if fresh || !x.Clean() {
		t.Error("the store has lost its content")
	}
}

func TestUnreadableTableIsSetAsideAtTheNextStart(t *testing.T) {
	var broken atomic.Bool
	o := withTable(t, &broken, errorfs.OpFileReadAt, syscall.EIO)
	x, _, err := Open(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	broken.Store(true)
	if x.Clean() || !x.Damaged.Load() {
		t.Error("the failed read does not count as damage")
	}
	x.Close()
	x, fresh, err := Open(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	defer x.Close()
	names, _ := o.FS.List(o.Dir)
	if !fresh || !slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, DamagedName+"-") }) {
		t.Errorf("fresh is %v, and the directory has %v", fresh, names)
	}
}
