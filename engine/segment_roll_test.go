package engine

import (
	"errors"
	"io/fs"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"

	"millrace/diskio"
	"millrace/diskio/disktest"
	"millrace/engine/ondisk"
)

// lostReplies is a disk on which the next calls of Create make their file and then fail, as over a network.
type lostReplies struct {
	*disktest.Disk
	err  error
	left atomic.Int64
}

func (d *lostReplies) Create(path string) (diskio.File, error) {
	file, err := d.Disk.Create(path)
	if err != nil || d.left.Add(-1) < 0 {
		return file, err
	}
	file.Close()
	return nil, &fs.PathError{Op: "open", Path: path, Err: d.err}
}

func TestCreateThatFailsAfterItsEffectLeavesNoEmptyFiles(t *testing.T) {
	f := func(failure syscall.Errno) {
		t.Helper()
		disk := &lostReplies{Disk: disktest.New(1), err: failure}
		s := simStore(t, disk.Disk, func(o *Options) { o.FS = disk })
		sh := s.shard(1, ShardConfig{})

		disk.left.Store(1000)
		for range 3 {
			if a := s.append(sh, batchOf(4, 20, 0)); !errors.Is(a.Err, ErrStorage) {
				t.Fatalf("%v: the append ends with %v", failure, a.Err)
			}
		}
		if names, err := disk.List(sh.dir); err != nil || !slices.Equal(names, []string{ondisk.ShardFileName}) {
			t.Errorf("%v: the directory has %q, %v", failure, names, err)
		}

		disk.left.Store(0)
		if err := errors.Join(s.append(sh, batchOf(4, 20, 0)).Err, s.Close()); err != nil {
			t.Fatal(failure, err)
		}
		if _, err := ondisk.ReadShardFile(disk, sh.dir, sh.id); err != nil {
			t.Error(failure, err)
		}
		wantValues(t, openTest(t, s.opts).shard(1, ShardConfig{}), 0, 4)
	}
	f(syscall.EEXIST)
	f(syscall.ETIMEDOUT)
}
