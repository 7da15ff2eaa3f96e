package bench

import (
	"slices"
	"sync/atomic"
	"testing"

	"millrace/bench/wire"
)

func TestSessionLearnsTheFinalOffsetOfAPartition(t *testing.T) {
	var ends atomic.Pointer[[]int64]
	ends.Store(&[]int64{5, 5})
	f := &fetcher{reader: &reader{ends: &ends, sessions: true, next: []int64{5, 2}}, partitions: []int32{0, 1}}
	if want := []wire.Position{{Partition: 0, Offset: 5}, {Partition: 1, Offset: 2}}; !f.selectPartitions() || !slices.Equal(f.pending, want) {
		t.Errorf("the positions are %v, want %v", f.pending, want)
	}

	f.next[1] = 5
	if f.selectPartitions() {
		t.Error("the fetcher goes on although all partitions are read to their ends")
	}
}
