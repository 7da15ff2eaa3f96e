package lsm

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"millrace/diskio/disktest"
)

// During a wait, Waiting names the store, the missing resource, the file and the start time.
func TestWaitSaysWhereAndSinceWhen(t *testing.T) {
	var log bytes.Buffer
	w := NewWaitFS(vfs.NewMem(), slog.New(slog.NewTextHandler(&log, nil)), "a store")
	path := filepath.Join("data", "000001.log")
	tries := 0
	var during error
	err := w.Try(func() error {
		tries++
		if tries == 1 {
			return &os.PathError{Op: "write", Path: path, Err: syscall.ENOSPC}
		}
		during = w.Waiting()
		return nil
	})
	if err != nil || w.Waiting() != nil {
		t.Fatal(err, w.Waiting())
	}
	said := regexp.MustCompile(`^a store waits for room since 20\S+Z: write data/000001.log: no space left on device$`)
	if during == nil || !said.MatchString(during.Error()) || !errors.Is(during, syscall.ENOSPC) {
		t.Errorf("meanwhile: %v", during)
	}
	if !regexp.MustCompile(`a store waits for room.*data/000001.log(?s:.*)a store goes on`).Match(log.Bytes()) {
		t.Errorf("log: %s", log.Bytes())
	}
}

// With several concurrent waits, the oldest is reported.
func TestWaitsTellOfTheOldest(t *testing.T) {
	w := NewWaitFS(vfs.NewMem(), slog.New(slog.DiscardHandler), "a store")
	w.begin(syscall.EDQUOT)
	w.begin(syscall.EMFILE)
	w.end()
	if err := w.Waiting(); !errors.Is(err, syscall.EDQUOT) {
		t.Error(err)
	}
	w.end()
	if err := w.Waiting(); err != nil {
		t.Error(err)
	}
}

// Regression: a recycled log was renamed but could not be opened for lack of descriptors. The retry then did not find the old
// name, and the store failed.
func TestReuseWithoutFilesToOpen(t *testing.T) {
	disk := disktest.New(1)
	w := NewWaitFS(disk.PebbleFS(), slog.New(slog.DiscardHandler), "a store")
	f, err := w.Create("/old", vfs.WriteCategoryUnspecified)
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	disk.Inject(disktest.Fault{Kind: disktest.KindOpen, Path: "/new", Err: syscall.EMFILE, Times: 2})
	f, err = w.ReuseForWrite("/old", "/new", vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Error(err)
	}
}

// A snapshot opens its directory to fsync it, and its failure stops the Raft node until a restart.
func TestDirectoryIsOpenedOnceThereAreDescriptors(t *testing.T) {
	disk := disktest.New(1)
	fence := NewFence(disk.PebbleFS(), slog.New(slog.DiscardHandler), "a store", func(err error) { t.Error(err) })
	disk.Inject(disktest.Fault{Kind: disktest.KindOpen, Path: "/", Err: syscall.EMFILE, Times: 2})

	dir, err := fence.OpenDir("/")
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(dir.Sync(), dir.Close()); err != nil {
		t.Error(err)
	}
}
