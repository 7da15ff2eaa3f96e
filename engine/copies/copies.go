package copies

import (
	"math"
	"sort"
)

// Special values of Range.Epoch.
const (
	// AnyEpoch is for a range that is known to be of the partition's history, so that its offsets identify its records.
	AnyEpoch int32 = -1
	// UnknownEpoch is for a part that may be of another history. No copy stands in for it.
	UnknownEpoch int32 = math.MinInt32
)

// Range is the records at the offsets [From, End), written in one leader epoch. Two logs that have the same epoch at an offset were
// given the same record there.
type Range struct {
	From  int64 `json:"from"`
	End   int64 `json:"end"`
	Epoch int32 `json:"epoch"`
}

// Part is a piece of the copy that is to go.
type Part struct {
	Range
	// Useless means that its bytes were read and hold no record: they fail their checksum, or are a placeholder. Bytes that
	// could not be read are not useless.
	Useless bool
}

// Verified is what a copy that remains was found to hold. It travels between nodes as JSON.
type Verified struct {
	// LogStart is the offset below which users have deleted the records, by retention or by DeleteRecords.
	LogStart int64 `json:"log_start_offset"`
	// Intact are the committed records that were read from durable storage and passed their checksums, in order. Offsets that
	// compaction has removed count as intact.
	Intact []Range `json:"intact,omitempty"`
}

// Add notes intact records, which must not lie below those that were added before.
func (v *Verified) Add(r Range) {
	last := len(v.Intact) - 1
	if last >= 0 && v.Intact[last].End >= r.From && v.Intact[last].Epoch == r.Epoch {
		v.Intact[last].End = max(v.Intact[last].End, r.End)
	} else if r.From < r.End {
		v.Intact = append(v.Intact, r)
	}
}

// MayGo reports whether a part may be deleted or overwritten, given the copies that remain. If not, missing is the first offset
// that none of them has.
func MayGo(p Part, remaining ...Verified) (ok bool, missing int64) {
	if p.Useless {
		return true, 0
	}

	for missing = p.From; missing < p.End; {
		next := missing
		for i := range remaining {
			next = max(next, remaining[i].reach(missing, p.Epoch))
		}
		if next == missing {
			return false, missing
		}
		missing = next
	}
	return true, 0
}

// reach returns the end of the deleted or intact range that holds the record of an offset and epoch. If there is none, it returns offset.
func (v *Verified) reach(offset int64, epoch int32) int64 {
	if offset < v.LogStart {
		return v.LogStart
	}

	i := sort.Search(len(v.Intact), func(i int) bool { return v.Intact[i].End > offset })
	if i == len(v.Intact) || v.Intact[i].From > offset || epoch == UnknownEpoch {
		return offset
	}
	if r := v.Intact[i]; r.Epoch == epoch || r.Epoch == AnyEpoch || epoch == AnyEpoch {
		return r.End
	}
	return offset
}
