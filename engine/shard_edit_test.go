package engine

import (
	"slices"
	"sync"
	"testing"

	"millrace/diskio/disktest"
	"millrace/engine/indexstore"
)

func TestEditChangesNothingBeforeItsCommitIsDurable(t *testing.T) {
	disk := disktest.New(1)
	s := simStore(t, disk, nil)
	sh := s.shard(1, ShardConfig{SegmentBytes: 1000})
	for i := range 4 {
		s.append(sh, batchOf(5, 100, int64(i)))
	}
	if err := s.checkpointer.checkpointAll(s.all()); err != nil { // The deletion then needs no checkpoint of its own.
		t.Fatal(err)
	}
	before := sh.list.Load().segments
	names := disk.Names(sh.dir)

	held := make(chan struct{})
	release := sync.OnceFunc(func() { close(held) })
	defer release()
	syncs := disk.Count(disktest.KindSync)
	disk.Inject(disktest.Fault{Kind: disktest.KindSync, Path: indexstore.DirName, Until: held})
	deleted := make(chan error, 1)
	go func() {
		_, err := sh.DeleteRecords(12)
		deleted <- err
	}()

	eventually(t, "the fsync of the commit", func() bool { return disk.Count(disktest.KindSync) > syncs })
	if now := disk.Names(sh.dir); !slices.Equal(now, names) {
		t.Errorf("during the commit, the files are %q, want %q", now, names)
	}
	wantValues(t, sh, 0, 20)

	release()
	if err := <-deleted; err != nil {
		t.Fatal(err)
	}
	if start, now := sh.State().LogStart, sh.list.Load().segments; start != 12 || !slices.Equal(now, before[2:]) {
		t.Errorf("the log starts at %d in %d segments, want 12 and %d", start, len(now), len(before)-2)
	}
}
