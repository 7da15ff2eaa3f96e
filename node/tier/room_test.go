package tier

import (
	"slices"
	"testing"

	"millrace/engine"
)

func TestOldestUploadedPiecesGoFirst(t *testing.T) {
	segment := func(base, time, written int64) engine.SegmentInfo {
		return engine.SegmentInfo{Base: base, End: base + 10, DiskBytes: 100, Time: time, Written: written}
	}
	// The first log's second segment has older timestamps than its first, and its third is half uploaded.
	first := []engine.SegmentInfo{segment(0, 20, 20), segment(10, 5, 30), segment(20, 40, 40), segment(30, 50, 50)}
	// The second log begins with a timestamp in the future.
	second := []engine.SegmentInfo{segment(0, 999, 10), segment(10, 30, 30)}
	f := func(bytes int64, want ...int64) {
		t.Helper()
		pieces := appendPieces(appendPieces(nil, 0, first, 0, 25), 1, second, 0, 20)
		if got := oldestFirst(pieces, 2, bytes); !slices.Equal(got, want) {
			t.Errorf("to free %d bytes: got %v, want %v", bytes, got, want)
		}
	}
	f(0, 0, 0)
	f(100, 0, 10)
	f(101, 10, 10)
	f(300, 20, 10)
	f(400, 20, 20)
	f(1<<40, 25, 20)
}
