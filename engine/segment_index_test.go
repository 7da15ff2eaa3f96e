package engine

import (
	"testing"

	"millrace/diskio/disktest"
	"millrace/engine/indexstore"
)

func TestIndexIsWholeAfterAPowerCutThatFollowsATruncation(t *testing.T) {
	disk := disktest.New(1)
	s := simStore(t, disk, nil)
	sh := s.shard(1, ShardConfig{})
	for i := range int64(200) {
		if i == 100 {
			s.indexer.flush()
		}
		s.append(sh, batchOf(1, 5000, i))
	}
	if err := sh.Truncate(199); err != nil {
		t.Fatal(err)
	}
	s, _ = crashed(t, s, disk, disktest.CrashDrop)
	wantValues(t, s.shard(1, ShardConfig{}), 198, 199)
	if n := s.metrics.IndexRebuilds.Load(); n != 0 {
		t.Errorf("%d indexes were rebuilt", n)
	}
}

func TestIndexHasNoEntriesOfALostSegmentWithTheSameNumber(t *testing.T) {
	disk := disktest.New(1)
	s := simStore(t, disk, nil)
	fill := func(size int) *Shard {
		sh := s.shard(1, ShardConfig{})
		for i := range int64(100) {
			s.append(sh, batchOf(1, size, i))
		}
		s.indexer.flush()
		return sh
	}
	fill(5000)
	if err := s.index.Commit(syncingBatch(s), true); err != nil {
		t.Fatal(err)
	}
	s, _ = crashed(t, s, disk, disktest.CrashDrop)
	sh := fill(3000)
	for from := int64(99); from >= 0; from -= 3 {
		sh.list.Load().active().index.Unload()
		wantValues(t, sh, from, 100)
	}
	if n := s.metrics.IndexRebuilds.Load(); n != 0 {
		t.Errorf("%d indexes were rebuilt", n)
	}
}

// syncingBatch changes nothing that matters. An empty batch would not be fsynced.
func syncingBatch(s *testStore) *indexstore.Batch {
	b := s.index.NewBatch()
	b.SetLogStart(testID(2), 0)
	return b
}
