package engine

import (
	"cmp"
	"math"
	"slices"

	"millrace/engine/compressplan"
)

// CountedSegments is Reader.Segments for a caller that applies a limit of bytes itself, as a tiered topic's retention does. If the log
// exceeds the limit, the segments that will shrink are compressed at once, and have the DiskBytes that they count for. It blocks.
func (sh *Shard) CountedSegments(limit int64) []SegmentInfo {
	r := sh.Reader()
	segments := r.Segments()
	if limit <= 0 || r.DiskBytes() <= limit {
		return segments
	}

	for s, bytes := range sh.compressBeforeDeleting(limit) {
		i, found := slices.BinarySearchFunc(segments, s.base, func(info SegmentInfo, base int64) int { return cmp.Compare(info.Base, base) })
		if found {
			segments[i].DiskBytes = bytes
		}
	}
	return segments
}

// burstFactor limits the plain bytes that count by their compressed size, relative to the limit. A larger burst leaves little room
// for history even when it is compressed.
const burstFactor = 8

// compressBeforeDeleting is for a log of which a limit of bytes would delete a segment. It has the plain segments that will shrink
// compressed at once, and returns the size that each counts for until then. So a burst does not push out history for which there will be
// room, and the log exceeds its limit only by what compression has yet to save. It returns no more segments than the disk can afford to
// wait for. It blocks.
func (sh *Shard) compressBeforeDeleting(limit int64) (shrinking map[*segment]int64) {
	store := sh.store
	segments := sh.list.Load().segments
	if !sh.compresses() || len(segments) == 0 {
		return nil
	}

	// Where each roll applies the limit, the active segment is small, and sealing it would lead here again and again.
	waiting, below := len(segments), sh.highWatermark.Load()
	if sh.config.Load().LimitsBytes() {
		waiting--
		below = min(below, segments[waiting].base)
	}
	sh.CompressSoon(below)

	var described compressplan.Log
	sh.describeForCompression(&described, segments, store.nowMillis())
	spare, _ := store.LastSpace()
	left := min(min(limit, math.MaxInt64/burstFactor)*burstFactor, spare)
	shrinking = make(map[*segment]int64)
	sampled := false
	var share int64
	for i, s := range slices.Backward(segments[:waiting]) {
		if s.logBytes() > left || !described.Pending(i) {
			continue
		}

		// One sample stands for the older segments that have none. Otherwise a flood would outrun the samples, and fill the disk.
		if known := s.sample.share.Load(); known > 0 {
			share = known
		} else if !sampled {
			sampled = true
			if !store.compressor.sampler.shrinks(s) { // It may be an exception, which must not cost the history its room.
				share = sh.shareOfOldest(&described, segments[:i])
				continue
			}
			share = s.sample.share.Load()
		}
		if share > 0 {
			shrinking[s] = s.logBytes() * share / 1000 * 3 / 4 // A whole segment shrinks more than a sample.
			left -= s.logBytes()
		}
	}
	return shrinking
}

// shareOfOldest returns the sampleVerdict.share of the oldest of the segments that is still to be compressed, or 0. It blocks.
func (sh *Shard) shareOfOldest(described *compressplan.Log, segments []*segment) int64 {
	for i, s := range segments {
		if described.Pending(i) {
			sh.store.compressor.sampler.shrinks(s)
			return s.sample.share.Load()
		}
	}
	return 0
}
