package copies

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"millrace/internal/fields"
)

// The model holds the fingerprint of each offset, or 0 if the offset has no receipt.
func TestReceiptsAgreeWithAModel(t *testing.T) {
	const offsets, gap = 24, 3
	random := rand.New(rand.NewPCG(1, 2))
	draw := func() (from, end int64) {
		from = random.Int64N(offsets)
		return from, min(from+1+random.Int64N(8), offsets)
	}
	var model [offsets]uint64
	var all Receipts

	for range 5000 {
		shared, before := all, slices.Clone(all)
		from, end := draw()
		fingerprint := random.Uint64N(gap + 1)
		some, fills := Receipts{{from, end, fingerprint, fingerprint == gap}}, fingerprint != 0 && random.IntN(2) == 0
		switch {
		case fingerprint == 0:
			all = all.Without(from, end)
		case fills:
			all = all.Fill(some)
		default:
			all = all.With(some)
		}
		for offset := from; offset < end; offset++ {
			if !fills || model[offset] == 0 {
				model[offset] = fingerprint
			}
		}
		if !slices.Equal(shared, before) {
			t.Fatalf("%v was changed to %v", before, shared)
		}

		from, end = draw()
		part, reach := model[from:end], end
		if i := slices.Index(part, 0); i >= 0 {
			reach = from + int64(i)
		}
		intact := reach == end && !slices.Contains(part, gap)
		mayGo, _ := MayGo(Part{Range: Range{from, end, AnyEpoch}}, all.Verified(0))
		if all.Reach(from, end) != reach || mayGo != intact {
			t.Fatalf("offsets %d to %d of %v: want reach %d, intact %t", from, end, all, reach, intact)
		}

		missingEnd := reach
		for missingEnd < end && model[missingEnd] == 0 {
			missingEnd++
		}
		if gotFrom, gotEnd := all.Missing(from, end); gotFrom != reach || gotEnd != missingEnd {
			t.Fatalf("offsets %d to %d of %v: %d to %d are missing, want %d to %d", from, end, all, gotFrom, gotEnd, reach, missingEnd)
		}

		src := fields.New(all.Append(nil))
		if read := ReadReceipts(&src); src.End() != nil || !slices.Equal(read, all) {
			t.Fatalf("%v is read as %v: %v", all, read, src.End())
		}
	}
}

func TestShortenMergesTheNewestButNeverAcrossAGap(t *testing.T) {
	all := Receipts{{0, 1, 1, false}, {1, 2, 2, false}, {2, 3, 3, true}, {3, 4, 4, false}, {4, 5, 5, false}, {6, 7, 6, false}}
	f := func(limit int, want Receipts) {
		t.Helper()
		if got := all.Shorten(limit); !slices.Equal(got, want) {
			t.Errorf("limit %d: got %v, want %v", limit, got, want)
		}
	}
	f(6, slices.Clone(all))
	f(5, Receipts{{0, 1, 1, false}, {1, 2, 2, false}, {2, 3, 3, true}, {3, 5, 0, false}, {6, 7, 6, false}})
	f(4, Receipts{{0, 2, 0, false}, {2, 3, 3, true}, {3, 5, 0, false}, {6, 7, 6, false}})
	f(1, Receipts{{0, 2, 0, false}})
}

func TestFairLimitShortensOnlyTheLongest(t *testing.T) {
	f := func(capacity, want int, lengths ...int) {
		t.Helper()
		if got := FairLimit(lengths, capacity); got != want {
			t.Errorf("%v in %d: got %d, want %d", lengths, capacity, got, want)
		}
	}
	f(10, math.MaxInt)
	f(10, math.MaxInt, 9, 0, 1)
	f(10, 8, 20, 1, 1)
	f(10, 4, 20, 2, 7)
	f(2, 1, 5, 5, 5)
}
