package retention

import "millrace/engine/compressplan"

// Segment describes a segment.
type Segment struct {
	End     int64 // an offset
	Bytes   int64 // on the disk
	Time    int64 // from which its age counts, in milliseconds
	Shrinks bool  // it waits for compression, so Bytes is not final
}

// Log describes a log under some limits at one moment.
type Log struct {
	Limits
	Segments []Segment // the last is the active one
	// Deletable is how many of the oldest segments a limit of bytes may take.
	Deletable int
	Start     int64
	Committed int64 // nothing goes from this offset on
	Now       int64
}

// Describe returns a log as its compression finds it. A compacted log keeps what compaction may not touch yet, where the only values of
// keys would go before the superseded ones.
func Describe(plan *compressplan.Log, limits Limits) *Log {
	l := &Log{Limits: limits, Segments: make([]Segment, len(plan.Segments)), Deletable: max(len(plan.Segments)-1, 0),
		Start: plan.LogStart, Committed: plan.Committed, Now: plan.Now}
	for i := range plan.Segments {
		s := &plan.Segments[i]
		l.Segments[i] = Segment{End: s.End, Bytes: s.DiskBytes, Time: s.Time, Shrinks: plan.Shrinks(i)}
	}
	if plan.Config.CleanupCompact && !plan.Disabled { //rule: an early roll gives retention nothing to delete; off: false
		l.Deletable = plan.FirstYoung()
	}
	return l
}

// counted returns what a segment counts against the limit.
func (s *Segment) counted() int64 {
	if s.Shrinks { //rule: what waits for compression pushes nothing out; off: false
		return 0
	}
	return s.Bytes
}

// Excess returns how many of the oldest segments lie beyond a positive limit of bytes.
func (l *Log) Excess() int {
	var after int64
	for i := len(l.Segments) - 1; i > 0 && l.Bytes > 0; i-- {
		after += l.Segments[i].counted()
		if l.Exceeded(after) {
			return min(i, l.Deletable)
		}
	}
	return 0
}

// Due returns how many of the oldest segments go whole. None goes before an older one.
func (l *Log) Due() int {
	n := l.Excess()
	for n < len(l.Segments) && (l.Segments[n].End <= l.Start || l.Expired(l.Segments[n].Time, l.Now)) {
		n++
	}
	return n
}

// Needed returns how many bytes of the i-th segment the later ones leave room for.
func (l *Log) Needed(i int) int64 {
	needed := l.Bytes
	for j := i + 1; j < len(l.Segments); j++ {
		needed -= l.Segments[j].counted()
	}
	return needed
}

// Cut returns the log start that a check leaves. If the first segment that stays is too large, trimmed is asked for the offset from which
// the i-th segment has the needed bytes.
func (l *Log) Cut(trimmed func(i int, needed int64) int64) int64 {
	var start int64
	n := l.Due()
	if n > 0 {
		start = l.Segments[n-1].End
	}
	if n < len(l.Segments) {
		if needed := l.Needed(n); 0 < needed && needed <= l.TrimmedBytesMax(l.Segments[n].Bytes) {
			start = max(start, trimmed(n, needed))
		}
	}
	return max(min(start, l.Committed), l.Start)
}
