package progress

import (
	"math"
	"slices"
	"sort"
	"time"

	"millrace/engine/retention"
)

// Never is the time until something that is not going to happen.
const Never = math.MaxFloat64

// Log is what a partition's leader knows of it. Its times are relative to the present.
type Log struct {
	Segments    []Segment // The oldest first, none of them empty. The last is taken to be active.
	RecordBytes float64   // The average size of a record where consumers have last read, or 0.

	RetentionSeconds float64 // Negative for no limit, as is RetentionBytes.
	RetentionBytes   int64
	Trims            bool // See retention.Limits.
	SegmentSeconds   float64
	SegmentBytes     int64
	// Retention is applied in NextCheck seconds, and then every CheckSeconds.
	NextCheck, CheckSeconds float64
}

// Segment is a run of records that retention deletes together.
type Segment struct {
	Base, End      int64
	After          int64 // The bytes of all later segments.
	Bytes          int64
	Begun, Written float64 // When its first and last records arrived.
	Time           float64 // From when retention counts its age.
	Fraction       float64 // The part of its size that compression has left, or 0 if it is not compressed.
	Pending        bool    // It is yet to be compressed.
}

// SetLimits sets the retention.
func (l *Log) SetLimits(m retention.Limits) {
	l.RetentionSeconds = m.Age.Seconds()
	l.RetentionBytes = m.Bytes
	l.Trims = m.Trims
}

func (l *Log) limits() retention.Limits {
	m := retention.Limits{Age: -1, Bytes: l.RetentionBytes, Trims: l.Trims}
	if l.RetentionSeconds >= 0 {
		m.Age = time.Duration(min(l.RetentionSeconds*1e9, 1<<62))
	}
	return m
}

func (l *Log) find(offset int64) int {
	return sort.Search(len(l.Segments), func(i int) bool { return l.Segments[i].End > offset })
}

// Age estimates how long ago the record at an offset arrived, as if its segment had been written at an even rate.
func (l *Log) Age(offset int64) float64 {
	i := l.find(offset)
	if i == len(l.Segments) {
		return 0
	}
	s := &l.Segments[i]
	fraction := float64(max(offset-s.Base, 0)) / float64(s.End-s.Base)
	return max(-(s.Begun + fraction*(s.Written-s.Begun)), 0)
}

// Shrink counts the pending segments as compression will leave them. It goes by as many of the newest compressed bytes, since older
// records may have arrived with another codec.
func (l *Log) Shrink() {
	var pending, before, left float64
	for _, s := range slices.Backward(l.Segments) {
		if s.Pending {
			pending += float64(s.Bytes)
		} else if s.Fraction > 0 && before < pending {
			before += float64(s.Bytes) / s.Fraction
			left += float64(s.Bytes)
		}
	}
	if before == 0 {
		return
	}

	var after int64
	for i := len(l.Segments) - 1; i >= 0; i-- {
		s := &l.Segments[i]
		if s.Pending {
			s.Bytes = int64(left / before * float64(s.Bytes))
		}
		s.After = after
		after += s.Bytes
	}
}

// Bytes returns the size of the records [from, to), as if those of a segment were equally large.
func (l *Log) Bytes(from, to int64) (bytes int64) {
	for _, s := range l.Segments {
		records := max(min(s.End, to)-max(s.Base, from), 0)
		bytes += int64(float64(s.Bytes) * (float64(records) / float64(s.End-s.Base)))
	}
	return bytes
}

// Expiry returns the time until retention deletes a record that a consumer has not read, or Never. The consumer is at offset, and
// the rates are in records a second.
func (l *Log) Expiry(offset int64, read, write float64) float64 {
	first := l.find(offset)
	if first == len(l.Segments) || (l.RetentionSeconds < 0 && l.RetentionBytes < 0) {
		return Never
	}
	overtaken := func(end, at float64) bool { return at != Never && float64(offset)+read*at < end }

	active := &l.Segments[len(l.Segments)-1]
	recent := &l.Segments[max(len(l.Segments)-2, 0)]
	growth := write * float64(recent.Bytes+recent.After) / float64(active.End-recent.Base) // In bytes a second.
	rest := 0.0                                                                            // Until the active segment is sealed.
	if growth > 0 {
		rest = max(min(float64(l.SegmentBytes-active.Bytes)/growth, active.Begun+l.SegmentSeconds), 0)
	}

	// Segments are deleted in order, so none goes before an older one.
	at := 0.0
	for i := range l.Segments {
		s := &l.Segments[i]
		end, time, after := float64(s.End), s.Time, float64(s.After)
		if s == active {
			end += write * rest
			time += rest
			after = -growth * rest
		}
		older := at
		at = max(at, l.deletion(time, after, growth))
		if start, trimmedAt := l.trim(s, offset, growth); i >= first && trimmedAt <= at && overtaken(start, max(trimmedAt, older)) {
			return max(trimmedAt, older)
		}
		if at == Never || (i >= first && overtaken(end, at)) {
			return at
		}
	}
	if read >= write || growth == 0 {
		return Never
	}

	// A consumer that falls behind is overtaken in a segment that is yet to be written.
	period := min(float64(l.SegmentBytes)/growth, l.SegmentSeconds)
	skew := active.Time - active.Written
	longest := l.deletion(skew, 0, growth) + l.CheckSeconds
	sealed := rest + period
	if earliest := (float64(offset-active.End) + read*(longest-2*l.CheckSeconds)) / (write - read); earliest > sealed {
		sealed += math.Floor((earliest-sealed)/period) * period
	}
	// Up to here it stays ahead. It is overtaken for certain once it has lost the records of two intervals between checks.
	const tries = 64
	step := period * math.Ceil(2*read*l.CheckSeconds/(write-read)/period/tries+1e-9)
	for range tries + 1 {
		at = l.deletion(sealed+skew, -growth*sealed, growth)
		if overtaken(float64(active.End)+write*sealed, at) {
			break
		}
		sealed += step
	}
	return at
}

// trim returns where and when a limit of bytes first cuts a segment beyond an offset, as if its records were equally large. The time is
// Never if it does not.
func (l *Log) trim(s *Segment, offset int64, growth float64) (start, at float64) {
	keptMax := l.limits().TrimmedBytesMax(s.Bytes)
	if keptMax == 0 || offset >= s.End {
		return 0, Never
	}

	recordBytes := float64(s.Bytes) / float64(s.End-s.Base)
	kept := min(recordBytes*float64(s.End-max(offset, s.Base)-1), float64(keptMax))
	wait, goes := retention.Limits{Age: -1, Bytes: l.RetentionBytes}.Wait(0 /* age */, float64(s.After)+kept, growth)
	if !goes {
		return 0, Never
	}
	at = l.checkAfter(wait)
	needed := max(float64(l.RetentionBytes-s.After)-growth*at, 0)
	return float64(s.End) - needed/recordBytes, at
}

// deletion returns when a segment is deleted, or Never. Its age counts from time, and so many bytes follow it now.
func (l *Log) deletion(time, after, growth float64) float64 {
	wait, goes := l.limits().Wait(-time, after, growth)
	if !goes {
		return Never
	}
	return l.checkAfter(wait)
}

// checkAfter returns the first check of retention from a time on.
func (l *Log) checkAfter(due float64) float64 {
	return l.NextCheck + math.Ceil(max(due-l.NextCheck, 0)/l.CheckSeconds)*l.CheckSeconds
}
