package copies

import (
	"encoding/binary"
	"errors"
	"slices"
	"sort"

	"millrace/internal/fields"
)

// Receipt says that the offsets [From, End) were read from one object of the store, and passed their checksums. It travels between
// nodes as JSON.
type Receipt struct {
	From int64 `json:"from"`
	End  int64 `json:"end"`
	// Fingerprint identifies the version of the object that was read.
	Fingerprint uint64 `json:"fingerprint"`
	// Gap means that the object has no records at these offsets, because they were corrupt at its upload.
	Gap bool `json:"gap,omitempty"`
}

// Receipts are ordered by offset, and do not overlap. No method changes its receiver, so goroutines may share a list.
type Receipts []Receipt

// From returns the receipts that end above an offset.
func (all Receipts) From(offset int64) Receipts {
	return all[sort.Search(len(all), func(i int) bool { return all[i].End > offset }):]
}

// Run returns the adjacent receipts that cover the offsets [from, end), or their beginning.
func (all Receipts) Run(from, end int64) Receipts {
	all = all.From(from)
	n := 0
	for ; n < len(all) && all[n].From <= from && from < end; n++ {
		from = all[n].End
	}
	return all[:n]
}

// Reach returns the first offset of [from, end) that has no receipt, or end.
func (all Receipts) Reach(from, end int64) int64 {
	if run := all.Run(from, end); len(run) > 0 {
		from = run[len(run)-1].End
	}
	return min(from, end)
}

// Match reports whether all offsets of [from, end) were read from the object that has the given fingerprint.
func (all Receipts) Match(from, end int64, fingerprint uint64) bool {
	differs := func(r Receipt) bool { return r.Fingerprint != fingerprint }
	return all.Reach(from, end) == end && !slices.ContainsFunc(all.Run(from, end), differs)
}

// With returns the list in which a run of adjacent receipts has replaced what was known of its offsets.
func (all Receipts) With(run Receipts) Receipts {
	if len(run) == 0 {
		return all
	}
	return all.replace(run[0].From, run[len(run)-1].End, run)
}

// Without returns the list without the offsets [from, end).
func (all Receipts) Without(from, end int64) Receipts { return all.replace(from, end, nil) }

// replace returns a list that has run at the offsets [from, end). Receipts that straddle either bound are shortened.
func (all Receipts) replace(from, end int64, run Receipts) Receipts {
	if from >= end {
		return all
	}

	before := all[:sort.Search(len(all), func(i int) bool { return all[i].From >= from })]
	next := slices.Concat(before, run, all.From(end))

	if last := len(before) - 1; last >= 0 {
		next[last].End = min(next[last].End, from)
	}
	if first := len(before) + len(run); first < len(next) {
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
