package tierformat

import (
	"math"
	"slices"
	"sort"
)

// RunObjects is the number of objects that one entry of a manifest comes to stand for.
const RunObjects = 256

// Entry describes an object or, with Run, all those of a run.
type Entry struct {
	Ref          // of a run: its last object, whose footer lists the others
	Run          bool
	From, End    int64 // offsets
	Bytes        int64 // of the appends, before compression
	ObjectBytes  int64
	MaxTimestamp int64 // math.MinInt64: there is no record
	// Time is what retention goes by: the largest timestamp or, of an object without any, when it was uploaded.
	Time int64
}

// Manifest lists adjacent ranges of offsets in their order: runs, then objects.
type Manifest []Entry

// From returns the entries that end above offset.
func (m Manifest) From(offset int64) Manifest {
	return m[sort.Search(len(m), func(i int) bool { return m[i].End > offset }):]
}

// Objects returns the entries that are no runs.
func (m Manifest) Objects() Manifest {
	return m[sort.Search(len(m), func(i int) bool { return !m[i].Run }):]
}

// Sum returns one entry for all.
func (m Manifest) Sum() Entry {
	sum := Entry{Run: true, MaxTimestamp: math.MinInt64}
	for _, e := range m {
		sum.Ref, sum.From, sum.End = e.Ref, m[0].From, e.End
		sum.Bytes, sum.ObjectBytes = sum.Bytes+e.Bytes, sum.ObjectBytes+e.ObjectBytes
		sum.MaxTimestamp, sum.Time = max(sum.MaxTimestamp, e.MaxTimestamp), max(sum.Time, e.Time)
	}
	return sum
}

// Next returns what the next object lists of a head's manifest, given the log start offset.
func (m Manifest) Next(start int64) Manifest {
	m = m.From(start)
	if objects := m.Objects(); len(objects) >= RunObjects {
		return slices.Concat(m[:len(m)-len(objects)], Manifest{objects.Sum()})
	}
	return m
}
