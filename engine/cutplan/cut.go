// Package cutplan decides where a log's first segment is cut down, which is a rewrite that keeps only its tail. It is pure.
package cutplan

import (
	"sort"

	"millrace/engine/retention"
	"millrace/engine/topicconfig"
)

// freedBytesMin is the least space that cutting down must free.
const freedBytesMin = 64 << 10

// Segment describes a segment.
type Segment struct {
	Base, End int64 // offsets
	DiskBytes int64
	// TailFrom returns the base offset of the append or chunk that holds an offset, and the disk bytes from there to the end.
	TailFrom func(offset int64) (base, diskBytes int64, err error)
}

// KeptBytesMax returns the most that cutting down may keep, and still pay. limit is the retention.bytes to which the log is trimmed, or 0.
func (s Segment) KeptBytesMax(limit int64) int64 {
	freed := s.DiskBytes / 2
	if limit > 0 {
		freed = min(freed, topicconfig.SlackBytes(limit))
	}
	return s.DiskBytes - max(freed, freedBytesMin)
}

// FirstTailWithin returns the lowest offset whose tail takes at most diskBytes, which may be the segment's end.
func (s Segment) FirstTailWithin(diskBytes int64) (offset int64, err error) {
	skipped := sort.Search(int(s.End-s.Base), func(i int) bool {
		var tail int64
		if err == nil {
			_, tail, err = s.TailFrom(s.Base + int64(i))
		}
		return tail <= diskBytes
	})
	if err != nil {
		return 0, err
	}
	return s.Base + int64(skipped), nil
}

// TrimmedTo returns the highest offset whose tail has the needed disk bytes, and the size of that tail. The offset is 0 if the rest is
// within the slack of the limit.
func (s Segment) TrimmedTo(needed, limit int64) (start, kept int64, err error) {
	keptMax := retention.Limits{Bytes: limit, Trims: true}.TrimmedBytesMax(s.DiskBytes)
	if needed <= 0 || needed > keptMax {
		return 0, 0, nil
	}
	tooHigh, err := s.FirstTailWithin(needed - 1)
	if err != nil || tooHigh == s.Base {
		return 0, 0, err
	}
	start, kept, err = s.TailFrom(tooHigh - 1)
	if err != nil || kept > keptMax {
		return 0, 0, err
	}
	return start, kept, nil
}
