package lsm

import (
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestStoresKeepTheFormatThatReleasesOpen(t *testing.T) {
	fence := NewFence(vfs.NewMem(), slog.New(slog.DiscardHandler), "a store", func(error) {})
	db, err := Open("store", Options{Fence: fence, CacheBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if got := db.(*fencedDB).FormatMajorVersion(); got != 24 {
		t.Errorf("format %d: released programs open up to 24, so a higher one needs a feature level", got)
	}
}
