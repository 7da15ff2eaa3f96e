package engine

import (
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine/producers"
)

// A leader that is cut off compacts its log while it holds five batches that it will have to truncate.
func TestSequenceGoesOnAfterACompactedLogIsTruncated(t *testing.T) {
	now := time.UnixMilli(1_000_000)
	s := cleanStore(t, disktest.New(1), &now)
	sh := s.shard(1, compacting)
	put(t, s, sh, 7, 0, "a=1")
	put(t, s, sh, 7, 1, "b=1")
	put(t, s, sh, -1, 0, "b=2")
	roll(sh)
	sh.SetReplicatedEnd(3)
	for i := range int32(producers.BatchesMax) {
		put(t, s, sh, 7, 2+i, "c=1")
	}
	if err := cleanNow(t, s, sh); err != nil {
		t.Fatal(err)
	}
	if err := sh.Truncate(3); err != nil {
		t.Fatal(err)
	}
	if a := put(t, s, sh, 7, 2, "c=1"); a.Duplicate || a.BaseOffset != 3 {
		t.Errorf("the retry is at offset %d; duplicate: %t", a.BaseOffset, a.Duplicate)
	}
}
