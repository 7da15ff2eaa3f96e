package tierformat

import (
	"math"
	"slices"
	"sort"
)

// RunObjects is the number of objects that are merged into one manifest entry, called a run.
const RunObjects = 256

// Entry describes one object or, if Run is set, a run of objects.
type Entry struct {
	Ref          // for a run, its last object, whose footer lists the others
	Run          bool
	From, End    int64 // offsets
	Bytes        int64 // of the appends, before compression
	ObjectBytes  int64
	MaxTimestamp int64 // math.MinInt64 if there are no records
	// Time is the time that retention uses: the largest timestamp, where a record without one counts as stamped at the upload.
	Time int64
}

// Counted returns what the entry's objects count against retention.bytes: their size, but no more than that of their appends, so that
// the footers of small objects push no records out.
func (e Entry) Counted() int64 { return min(e.Bytes, e.ObjectBytes) }

// Manifest lists adjacent offset ranges in order: first the runs, then single objects.
type Manifest []Entry

// From returns the entries that end above offset.
func (m Manifest) From(offset int64) Manifest {
	return m[sort.Search(len(m), func(i int) bool { return m[i].End > offset }):]
}

// Objects returns the entries that are not runs.
func (m Manifest) Objects() Manifest {
	return m[sort.Search(len(m), func(i int) bool { return !m[i].Run }):]
}

// Sum merges all entries into one run.
func (m Manifest) Sum() Entry {
	sum := Entry{Run: true, MaxTimestamp: math.MinInt64}
	for _, e := range m {
		sum.Ref = e.Ref
		sum.From, sum.End = m[0].From, e.End
		sum.Bytes += e.Bytes
		sum.ObjectBytes += e.ObjectBytes
		sum.MaxTimestamp = max(sum.MaxTimestamp, e.MaxTimestamp)
		sum.Time = max(sum.Time, e.Time)
	}
	return sum
}

// Next returns the entries of the head's manifest that the next object must list, given the log start offset.
func (m Manifest) Next(start int64) Manifest {
	m = m.From(start)
	if objects := m.Objects(); len(objects) >= RunObjects {
		runs := m[:len(m)-len(objects)]
		return slices.Concat(runs, Manifest{objects.Sum()})
	}
	return m
}
