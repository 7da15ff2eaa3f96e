package engine

import (
	"cmp"
	"slices"
)

// CountedSegments is Reader.Segments for a caller that applies a limit of bytes itself, as a tiered topic's retention does. If the log
// exceeds the limit, the segments that will shrink are compressed at once, and have no DiskBytes until then. It blocks.
func (sh *Shard) CountedSegments(limit int64) []SegmentInfo {
	r := sh.Reader()
	segments := r.Segments()
	if limit <= 0 || r.DiskBytes() <= limit {
		return segments
	}

	for s := range sh.compressBeforeDeleting(limit) {
		i, found := slices.BinarySearchFunc(segments, s.base, func(info SegmentInfo, base int64) int { return cmp.Compare(info.Base, base) })
		if found {
			segments[i].DiskBytes = 0
		}
	}
	return segments
}
