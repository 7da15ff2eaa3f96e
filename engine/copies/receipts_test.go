package copies

import (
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
		if fingerprint == 0 {
			all = all.Without(from, end)
		} else {
			all = all.With(Receipts{{from, end, fingerprint, fingerprint == gap}})
		}
		for offset := from; offset < end; offset++ {
			model[offset] = fingerprint
		}
		if !slices.Equal(shared, before) {
			t.Fatalf("%v was changed to %v", before, shared)
		}

		from, end = draw()
		part, reach := model[from:end], end
		if i := slices.Index(part, 0); i >= 0 {
			reach = from + int64(i)
		}
		match := slices.Min(part) == 1 && slices.Max(part) == 1
		intact := reach == end && !slices.Contains(part, gap)
		mayGo, _ := MayGo(Part{Range: Range{from, end, AnyEpoch}}, all.Verified(0))
		if all.Reach(from, end) != reach || all.Match(from, end, 1) != match || mayGo != intact {
			t.Fatalf("offsets %d to %d of %v: want reach %d, match %t, intact %t", from, end, all, reach, match, intact)
		}

		src := fields.New(all.Append(nil))
		if read := ReadReceipts(&src); src.End() != nil || !slices.Equal(read, all) {
			t.Fatalf("%v is read as %v: %v", all, read, src.End())
		}
	}
}
