package engine

import (
	"errors"
	"io/fs"
	"testing"

	"millrace/diskio/disktest"
)

func TestTruncationRemovesASegmentThatWasRolledDuringAnFsync(t *testing.T) {
	disk := disktest.New(1)
	s := simStore(t, disk, nil)
	sh := s.shard(1, ShardConfig{})
	for i := range int64(3) {
		s.append(sh, batchOf(1, 100, i))
	}
	pretendSyncing := func(bundles int) {
		sh.awaitReleased()
		sh.mu.Lock()
		defer sh.mu.Unlock()
		sh.syncing = bundles
	}
	pretendSyncing(1)
	roll(sh)
	pretendSyncing(0)
	unlisted := sh.active.path
	if err := sh.Truncate(1); err != nil {
		t.Fatal(err)
	}
	if _, err := disk.Size(unlisted); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%s is left: %v", unlisted, err)
	}
	wantValues(t, sh, 0, 1)
}
