package engine

import (
	"testing"

	"millrace/diskio/disktest"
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
