package copies

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"sort"

	"millrace/internal/fields"
)

// Receipt says that the store had the offsets [From, End) intact, as their upload or a read has proved. It travels between nodes as JSON.
type Receipt struct {
	From int64 `json:"from"`
	End  int64 `json:"end"`
	// Fingerprint identifies the version of the object. It is 0 if the receipt may span several objects.
	Fingerprint uint64 `json:"fingerprint"`
	// Gap means that the store does not count as a copy of these offsets: they were corrupt at their upload, or their object is in doubt.
	Gap bool `json:"gap,omitempty"`
}

// ReceiptBytes is the memory that a receipt takes.
const ReceiptBytes = 32

// Receipts are ordered by offset, and do not overlap. No method changes its receiver, so goroutines may share a list.
type Receipts []Receipt

// From returns the receipts that end above an offset.
func (all Receipts) From(offset int64) Receipts {
	return all[sort.Search(len(all), func(i int) bool { return all[i].End > offset }):]
}

// Covering returns the adjacent receipts that cover the offsets [from, end), or their beginning.
func (all Receipts) Covering(from, end int64) Receipts {
	all = all.From(from)
	n := 0
	for ; n < len(all) && all[n].From <= from && from < end; n++ {
		from = all[n].End
	}
	return all[:n]
}

// Reach returns the first offset of [from, end) that has no receipt, or end.
func (all Receipts) Reach(from, end int64) int64 {
	if some := all.Covering(from, end); len(some) > 0 {
		from = some[len(some)-1].End
	}
	return min(from, end)
}

// Missing returns the first range of [from, end) that has no receipts, or an empty one at end.
func (all Receipts) Missing(from, end int64) (missingFrom, missingEnd int64) {
	from = all.Reach(from, end)
	if later := all.From(from); from < end && len(later) > 0 {
		end = min(end, later[0].From)
	}
	return from, end
}

// With returns the list in which some adjacent receipts have replaced what was known of their offsets.
func (all Receipts) With(some Receipts) Receipts {
	if len(some) == 0 {
		return all
	}
	return all.replace(some[0].From, some[len(some)-1].End, some)
}

// Fill returns the list with those parts of other receipts that are about offsets of which it knew nothing.
func (all Receipts) Fill(other Receipts) Receipts {
	var added Receipts
	for _, r := range other {
		for _, known := range all.From(r.From) {
			if known.From >= r.End {
				break
			}
			if r.From < known.From {
				before := r
				before.End = known.From
				added = append(added, before)
			}
			r.From = known.End
		}
		if r.From < r.End {
			added = append(added, r)
		}
	}
	if len(added) == 0 {
		return all
	}

	next := slices.Concat(all, added)
	slices.SortFunc(next, func(a, b Receipt) int { return cmp.Compare(a.From, b.From) })
	return next
}

// Shorten returns a list of at most limit receipts, which must be positive. It merges the newest ones, which thereby lose their
// fingerprints. Only if that is not enough does it drop the newest.
func (all Receipts) Shorten(limit int) Receipts {
	excess := len(all) - limit
	if excess <= 0 {
		return all
	}

	var reversed Receipts
	for _, r := range slices.Backward(all) {
		if last := len(reversed) - 1; excess > 0 && last >= 0 && reversed[last].From == r.End && reversed[last].Gap == r.Gap {
			reversed[last].From = r.From
			reversed[last].Fingerprint = 0
			excess--
		} else {
			reversed = append(reversed, r)
		}
	}
	slices.Reverse(reversed)
	return slices.Clone(reversed[:limit])
}

// FairLimit returns the highest length, at least 1, to which lists of the given lengths can be shortened so that together they have
// at most capacity receipts. It sorts lengths.
func FairLimit(lengths []int, capacity int) int {
	slices.Sort(lengths)
	for i, length := range lengths {
		if share := capacity / (len(lengths) - i); length > share {
			return max(share, 1)
		}
		capacity -= length
	}
	return math.MaxInt
}

// Without returns the list without the offsets [from, end).
func (all Receipts) Without(from, end int64) Receipts { return all.replace(from, end, nil) }

// replace returns a list that has some at the offsets [from, end). Receipts that straddle either bound are shortened.
func (all Receipts) replace(from, end int64, some Receipts) Receipts {
	if from >= end {
		return all
	}

	before := all[:sort.Search(len(all), func(i int) bool { return all[i].From >= from })]
	next := slices.Concat(before, some, all.From(end))

	if last := len(before) - 1; last >= 0 {
		next[last].End = min(next[last].End, from)
	}
	if first := len(before) + len(some); first < len(next) {
		next[first].From = max(next[first].From, end)
	}
	return next
}

// Verified returns the copy that the receipts attest, given the log start offset.
func (all Receipts) Verified(logStart int64) Verified {
	v := Verified{LogStart: logStart}
	for _, r := range all {
		if !r.Gap {
			v.Add(Range{From: r.From, End: r.End, Epoch: AnyEpoch})
		}
	}
	return v
}

// Append encodes the list.
func (all Receipts) Append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(all)))
	var end int64
	for _, r := range all {
		dst = binary.AppendVarint(dst, r.From-end)
		dst = binary.AppendVarint(dst, r.End-r.From)
		dst = binary.BigEndian.AppendUint64(dst, r.Fingerprint)
		dst = fields.AppendBool(dst, r.Gap)
		end = r.End
	}
	return dst
}

// ReadReceipts decodes what Append has written. Invalid input makes src fail, which the caller must check.
func ReadReceipts(src *fields.Reader) Receipts {
	const receiptBytesMin = 11
	all := make(Receipts, src.Count(receiptBytesMin))
	var end int64
	for i := range all {
		r := &all[i]
		r.From = end + src.Varint()
		r.End = r.From + src.Varint()
		r.Fingerprint = src.Uint64()
		r.Gap = src.Bool()
		if r.From < end || r.End <= r.From {
			src.Fail(errors.New("the receipts are out of order"))
		}
		end = r.End
	}
	return all
}
