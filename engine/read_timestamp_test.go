package engine

import (
	"bytes"
	"runtime"
	"sync"
	"testing"

	"millrace/diskio/disktest"
)

func TestTimeSearchOutlivesItsSegment(t *testing.T) {
	f := func(search func(*Shard) (int64, int64, int32, bool, error)) {
		s := simStore(t, disktest.New(1), func(*Options) {})
		sh := s.shard(1, ShardConfig{})
		s.append(sh, batchOf(2, 20, 0))
		roll(sh)
		s.append(sh, batchOf(2, 20, 1))
		first := sh.list.Load().segments[0]
		if err := s.checkpointer.checkpointAll([]*Shard{sh}); err != nil {
			t.Fatal(err)
		}
		s.handles.forget(first)
		first.opening.Lock()
		var searching sync.WaitGroup
		defer searching.Wait()
		defer first.opening.Unlock()
		searching.Go(func() {
			if offset, _, _, _, err := search(sh); offset != 2 || err != nil {
				t.Errorf("offset %d, %v", offset, err)
			}
		})
		stacks := make([]byte, 1<<20)
		eventually(t, "the search waits for the file", func() bool {
			return bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("(*segment).search("))
		})
		if _, err := sh.DeleteRecords(2); err != nil {
			t.Fatal(err)
		}
	}
	f(func(sh *Shard) (int64, int64, int32, bool, error) { return sh.Reader().OffsetForTimestamp(0, 0) })
	f(func(sh *Shard) (int64, int64, int32, bool, error) { return sh.Reader().MaxTimestamp(0) })
}
