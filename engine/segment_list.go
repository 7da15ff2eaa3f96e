package engine

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"

	"millrace/engine/ondisk"
)

// segmentSet holds the segments of a shard's log. Readers take a snapshot without a lock. Changes need Shard.mu, unless
// the shard is not shared yet.
type segmentSet struct {
	list        atomic.Pointer[segmentList]
	sealedBytes int64 // the arrived bytes of all segments that enlist has sealed, including those removed since
}

// Load returns the current snapshot. Every change creates a new one, so comparing pointers detects changes.
func (set *segmentSet) Load() *segmentList { return set.list.Load() }

// reset replaces the list with the concatenation of parts.
func (set *segmentSet) reset(parts ...[]*segment) {
	set.list.Store(&segmentList{segments: slices.Concat(parts...)})
}

// add puts a segment at the end.
func (set *segmentSet) add(s *segment) { set.reset(set.Load().segments, []*segment{s}) }

// enlist adds s to the end of the list and seals the segment before it. It does nothing if s is already the last.
func (set *segmentSet) enlist(s *segment) {
	last := set.Load().active()
	if last == s {
		return
	}

	s.previous = nil // otherwise the chain would keep every old segment in memory
	set.add(s)
	if last != nil {
		set.sealedBytes += last.arrivedBytes()
		last.sealed.Store(true)
		last.shard.store.fileReaper.sealed(last)
	}
}

// replace substitutes s, which may be nil, for the segments in old, which must be adjacent. If old is empty, s goes to the end.
func (set *segmentSet) replace(old []*segment, s *segment) {
	all := set.Load().segments
	i := len(all)
	if len(old) > 0 {
		i = slices.Index(all, old[0])
	}

	before, after := all[:i], all[i+len(old):]
	if s == nil {
		set.reset(before, after)
	} else {
		set.reset(before, []*segment{s}, after)
	}
}

// replaced reports whether err came from a segment that has been replaced since *list was loaded, as compaction does. If so, it
// reloads *list.
func (set *segmentSet) replaced(list **segmentList, err error) bool {
	now := set.Load()
	if now == *list || !errors.Is(err, ErrOffsetOutOfRange) {
		return false
	}
	*list = now
	return true
}

// segmentList is an immutable snapshot of a shard's segments, in offset order. The last one is active.
type segmentList struct{ segments []*segment }

// find returns the index of the segment that holds offset, or of the next segment if the offset was removed. It returns
// len(l.segments) if there is none.
func (l *segmentList) find(offset int64) int {
	lo, hi := 0, len(l.segments)
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		if l.segments[mid].next.Load() > offset {
			hi = mid
		} else {
			lo = mid + 1
		}
	}
	return lo
}

// active returns the last segment, or nil if there is none.
func (l *segmentList) active() *segment {
	if len(l.segments) == 0 {
		return nil
	}
	return l.segments[len(l.segments)-1]
}

func (l *segmentList) logBytes() (bytes int64) {
	for _, s := range l.segments {
		bytes += s.logBytes()
	}
	return bytes
}

func (l *segmentList) diskBytes() (bytes int64) {
	for _, s := range l.segments {
		bytes += s.diskBytes()
	}
	return bytes
}

// behind estimates the log bytes between offset and the log end.
func (l *segmentList) behind(offset int64) (bytes int64) {
	for _, s := range l.segments[l.find(offset):] {
		from, _ := s.index.Floor(s.base, offset)
		next := s.next.Load()
		rest := s.published.Load() - from.Position
		if next > max(offset, from.Offset) && rest > 0 {
			// The records after the index entry are taken to be of equal size.
			fraction := min(float64(next-offset)/float64(next-from.Offset), 1)
			bytes += int64(math.Ceil(float64(rest) * fraction))
		}
	}
	return bytes
}

// SegmentInfo describes a segment at one moment.
type SegmentInfo struct {
	Base, End    int64 // offsets
	LogBytes     int64 // total size of its appends
	ArrivedBytes int64 // about their size before any were unpacked, which segment.bytes limits
	DiskBytes    int64 // the space that they take
	Compressed   bool
	Pending      bool  // a limit of bytes waits for it to be compressed
	MaxTimestamp int64 // math.MinInt64 if the segment is empty
	Time         int64 // the time from which retention measures its age, milliseconds
	Begun        int64 // the time of its first append or earlier, milliseconds
	Written      int64 // the time of its last append, milliseconds
}

// Segments describes the log's segments, of which the last is the active one. It does not block.
func (r *Reader) Segments() (all []SegmentInfo) {
	segments := r.list.Load().segments
	described := r.shard.describeSizes(segments)
	for i, s := range segments {
		all = append(all, SegmentInfo{
			Base:         s.base,
			End:          s.next.Load(),
			LogBytes:     s.logBytes() - ondisk.SegmentHeaderSize,
			ArrivedBytes: s.arrivedBytes() - ondisk.SegmentHeaderSize,
			DiskBytes:    max(s.diskBytes()-ondisk.SegmentHeaderSize, 0),
			Compressed:   s.compressed,
			Pending:      described.Shrinks(i),
			MaxTimestamp: s.maxTimestamp.Load(),
			Time:         s.retentionTime(),
			Begun:        s.created,
			Written:      s.lastWritten.Load(),
		})
	}
	return all
}

// LogBytes returns the size of the log's segments as readers get them. It does not block.
func (r *Reader) LogBytes() int64 { return r.list.Load().logBytes() }

// ArrivedBytes is LogBytes without what unpacking has added, and so in the unit of Shard.Traffic. It does not block.
func (r *Reader) ArrivedBytes() (bytes int64) {
	for _, s := range r.list.Load().segments {
		bytes += s.arrivedBytes()
	}
	return bytes
}

// ArrivedBehind is Behind in the unit of ArrivedBytes, in which young and old records can be compared. It does not block.
func (r *Reader) ArrivedBehind(offset int64) (bytes int64) {
	list := r.list.Load()
	for i := list.find(offset); i < len(list.segments); i++ {
		s := list.segments[i]
		part := (&segmentList{segments: list.segments[i : i+1]}).behind(offset)
		if s.grownBytes > 0 {
			part = int64(math.Ceil(float64(part) * float64(s.arrivedBytes()) / float64(s.logBytes())))
		}
		bytes += part
	}
	return bytes
}

// DiskBytes returns the space that the log's segments take, without padding. Limits and placement count these. It does not block.
func (r *Reader) DiskBytes() int64 { return r.list.Load().diskBytes() }

// DiskBytesBelow estimates the part of DiskBytes that lies below offset. It does not block.
func (r *Reader) DiskBytesBelow(offset int64) int64 {
	list := r.list.Load()
	i := list.find(offset)
	below := (&segmentList{segments: list.segments[:i]}).diskBytes()
	if i < len(list.segments) {
		s := list.segments[i]
		share := 1 - float64((&segmentList{segments: []*segment{s}}).behind(offset))/float64(s.logBytes())
		below += int64(max(share, 0) * float64(s.diskBytes()))
	}
	return below
}

// DiskBytesFrom returns the space that the appends from the one that holds offset take in some of the log's segments. A part of a segment
// counts by its share of the log bytes, so the result is exact unless that segment is compressed.
func (r *Reader) DiskBytesFrom(segments []SegmentInfo, offset int64) (bytes int64, _ error) {
	for _, s := range segments {
		if s.Base >= offset {
			bytes += s.DiskBytes
		} else if s.End > offset {
			part, err := r.BytesBetween(offset, s.End)
			if err != nil {
				return 0, err
			}
			bytes += int64(float64(s.DiskBytes) / float64(max(s.LogBytes, 1)) * float64(part))
		}
	}
	return bytes, nil
}

// BytesBetween returns the exact log bytes of the appends from the one that holds offset up to, but without, the one that holds upTo.
func (r *Reader) BytesBetween(offset, upTo int64) (bytes int64, err error) {
	list := r.list.Load()
	for _, s := range list.segments[list.find(offset):] {
		if s.base >= upTo {
			break
		}

		r.shard.mu.Lock() // so that the offset and the position are consistent
		start, end := int64(ondisk.SegmentHeaderSize), s.published.Load()
		next := s.next.Load()
		r.shard.mu.Unlock()

		if offset > s.base {
			start, err = r.positionOf(new(Span), s, offset)
		}
		if upTo < next && err == nil {
			end, err = r.positionOf(new(Span), s, upTo)
		}
		if err != nil {
			return 0, err
		}
		bytes += end - start
	}
	return bytes, nil
}

// describeIndex lists each segment's offsets and largest timestamp for DescribeState. It leaves out the index entries, whose spacing
// depends on restarts.
func (l *segmentList) describeIndex() (lines []string) {
	for _, s := range l.segments {
		if !s.empty() {
			lines = append(lines, fmt.Sprintf("offsets %d-%d: largest timestamp %d at offset %d", s.base, s.next.Load()-1,
				s.maxTimestamp.Load(), s.maxTimestampBase.Load()))
		}
	}
	return lines
}
