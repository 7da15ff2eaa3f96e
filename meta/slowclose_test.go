package meta

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

func TestCloseWritesTheCopyOnlyIfItChanged(t *testing.T) {
	f := func(proposals int, want int32) {
		t.Helper()
		var copies atomic.Int32
		fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpCreate && strings.Contains(op.Path, copySuffix) {
				copies.Add(1)
			}
			return nil
		}))
		n := mustOpen(t, testOptions(fs, &counter{}))
		copies.Store(0)
		for range proposals {
			mustPropose(t, n, 1)
		}
		if err := n.Close(); err != nil || copies.Load() != want {
			t.Errorf("%d proposals: %d copies, want %d (error %v)", proposals, copies.Load(), want, err)
		}
	}
	f(0, 0)
	f(1, 1) // a new directory's first proposal writes one
	f(3, 2)
}
