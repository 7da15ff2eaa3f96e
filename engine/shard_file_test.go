package engine

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"millrace/diskio/disktest"
	"millrace/engine/ondisk"
)

func TestEmptyDirectoryOfAShardGetsItsShardFile(t *testing.T) {
	disk := disktest.New(1)
	s := simStore(t, disk, func(*Options) {})
	dir := s.shard(1, ShardConfig{}).dir
	if err := errors.Join(s.Close(), disk.MkdirAll(dir)); err != nil {
		t.Fatal(err)
	}
	s = simStore(t, disk, func(*Options) {})
	s.append(s.shard(1, ShardConfig{}), batchOf(4, 20, 0))
	err := s.Close()
	if _, missing := ondisk.ReadShardFile(disk, dir, testID(1)); err != nil || missing != nil {
		t.Error(err, missing)
	}
}

func TestRefreshDoesNotUndoADurableShardFile(t *testing.T) {
	disk := disktest.New(1)
	s := simStore(t, disk, func(*Options) {})
	sh := s.shard(1, ShardConfig{})
	s.append(sh, batchOf(4, 20, 0))
	sh.fileStale.Store(true)

	var syncing atomic.Bool
	var creates atomic.Int32
	release := make(chan struct{})
	disk.Before(func(kind disktest.Kind, path string) {
		switch {
		case !strings.Contains(path, ondisk.ShardFileName):
		case kind == disktest.KindCreate:
			creates.Add(1)
		case kind == disktest.KindSync && !syncing.Swap(true):
			<-release
		}
	})
	var deleting sync.WaitGroup
	deleting.Go(func() {
		if _, err := sh.DeleteRecords(2); err != nil {
			t.Error(err)
		}
	})
	eventually(t, "DeleteRecords fsyncs the shard file", syncing.Load)
	before := creates.Load()
	s.catalogue.Lock()
	sh.refreshFileLocked()
	s.catalogue.Unlock()
	close(release)
	deleting.Wait()

	if creates.Load() != before {
		t.Error("the refresh replaced the file without an fsync")
	}
	if content, err := ondisk.ReadShardFile(disk, sh.dir, sh.id); content.LogStart != 2 || err != nil {
		t.Errorf("log start %d, %v", content.LogStart, err)
	}
}
