package cutplan

import (
	"errors"
	"math/rand/v2"
	"testing"

	"millrace/engine/topicconfig"
)

const appendRecords = 10

// segmentOf returns a segment that begins at offset 100, with an append of each size.
func segmentOf(sizes []int64) Segment {
	s := Segment{Base: 100, End: 100 + appendRecords*int64(len(sizes))}
	s.TailFrom = func(offset int64) (base, bytes int64, _ error) {
		first := (offset - 100) / appendRecords
		for _, size := range sizes[first:] {
			bytes += size
		}
		return 100 + first*appendRecords, bytes, nil
	}
	_, s.DiskBytes, _ = s.TailFrom(s.Base)
	return s
}

func TestTrimmingKeepsTheShortestTailThatHasTheNeededBytes(t *testing.T) {
	trimmed := 0
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 0))
		sizes := make([]int64, 1+r.IntN(40))
		for i := range sizes {
			sizes[i] = 1 + r.Int64N(4<<20)
		}
		s := segmentOf(sizes)
		limit := 1 + r.Int64N(s.DiskBytes)

		var wantStart, wantKept int64
		for base := s.Base; base < s.End; base += appendRecords {
			if _, tail, _ := s.TailFrom(base); tail >= limit {
				wantStart, wantKept = base, tail
			}
		}
		if s.DiskBytes-wantKept < topicconfig.SlackBytes(limit) {
			wantStart, wantKept = 0, 0
		} else {
			trimmed++
		}
		if start, kept, err := s.TrimmedTo(limit, limit); start != wantStart || kept != wantKept || err != nil {
			t.Fatalf("seed %d: it keeps %d bytes from %d, want %d from %d: %v", seed, kept, start, wantKept, wantStart, err)
		}
	}
	if trimmed < 30 {
		t.Errorf("only %d segments were trimmed", trimmed)
	}
}

func TestCuttingDownMustFreeEnough(t *testing.T) {
	if kept := (Segment{DiskBytes: 1 << 30}).KeptBytesMax(0); kept != 1<<29 {
		t.Errorf("%d bytes of a large segment may stay", kept)
	}
	if kept := (Segment{DiskBytes: 100 << 10}).KeptBytesMax(0); kept != 36<<10 {
		t.Errorf("%d bytes of a small segment may stay", kept)
	}
}

func TestFailedReadGivesNoOffset(t *testing.T) {
	s := segmentOf([]int64{1, 2, 3})
	unreadable := errors.New("unreadable")
	s.TailFrom = func(int64) (int64, int64, error) { return 0, 0, unreadable }
	if offset, err := s.FirstTailWithin(3); offset != 0 || err != unreadable {
		t.Errorf("offset %d, error %v", offset, err)
	}
}
