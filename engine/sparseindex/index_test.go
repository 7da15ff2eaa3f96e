package sparseindex

import (
	"slices"
	"testing"

	"millrace/engine/ondisk"
)

// entry returns the entry that is n strides into a segment, with the offset 10n, after timestamps up to 100n.
func entry(n int64) ondisk.IndexEntry {
	return ondisk.IndexEntry{Offset: 10 * n, Position: ondisk.SegmentHeaderSize + n*ondisk.IndexStride, MaxBefore: 100 * n}
}

func indexOf(entries int64) *Index {
	x := new(Index)
	x.Reset(true)
	for n := range entries {
		x.Add(entry(n + 1))
	}
	return x
}

func TestSearchesFindTheNearestEntry(t *testing.T) {
	x := indexOf(3)
	x.Add(ondisk.IndexEntry{Offset: 31, Position: entry(4).Position - 1}) // It is less than a stride away.
	f := func(search func(base, key int64) (ondisk.IndexEntry, bool), key, wantOffset int64) {
		t.Helper()
		if e, ok := search(0, key); !ok || e.Offset != wantOffset {
			t.Errorf("key %d: got offset %d, %t, want %d", key, e.Offset, ok, wantOffset)
		}
	}
	f(x.Floor, 9, 0)
	f(x.Floor, 20, 20)
	f(x.Floor, 99, 30)
	f(x.FloorPosition, entry(2).Position-1, 10)
	f(x.FloorTime, 200, 10)
	f(x.FloorTime, 201, 20)

	x.Truncate(entry(2).Position)
	f(x.Floor, 99, 10)
}

func TestOnlyFlushedAndUnpinnedEntriesLeaveMemory(t *testing.T) {
	x := indexOf(2)
	f := func(when string, wantKept bool) {
		t.Helper()
		x.Unload()
		if _, ok := x.Floor(0, 15); ok != wantKept {
			t.Fatalf("%s: in memory: %t", when, ok)
		}
	}
	f("before the flush", true)
	x.Pin()
	stored, _ := x.TakeUnflushed(nil)
	f("while pinned", true)
	x.Unpin()
	f("after both", false)

	x.Add(entry(3))
	x.Prepend(stored, true)
	if left, _ := x.TakeUnflushed(nil); !x.Complete() || !slices.Equal(left, []ondisk.IndexEntry{entry(3)}) {
		t.Errorf("after loading, %v are to be flushed", left)
	}
}

func TestRebuildKeepsWhatWasAppendedMeanwhile(t *testing.T) {
	x := indexOf(3)
	x.Replace(indexOf(1).TakeEntries(), entry(3).Position, entry(4).Position)
	if got, purges := x.TakeUnflushed(nil); !purges || !slices.Equal(got, []ondisk.IndexEntry{entry(1), entry(3)}) {
		t.Errorf("got %v; the stored entries are purged: %t", got, purges)
	}
}
