// Package compressplan decides what of a log is compressed next, and which of its sizes are final. It is pure.
//
// Records are compressed once they have been stored for the topic's age. That does not wait for a segment to fill: the active one is
// sealed early, and its chunks are later added to the compressed segment before it. So the compressed segments come to be those that the
// log would have had anyway, and only its young end has more files. Unpacking changes none of that, since limits count bytes as they
// arrived.
package compressplan

import "millrace/engine/topicconfig"

const (
	// An active segment is sealed early once it fills a chunk, since a smaller one compresses less well. A part of that is enough if
	// nothing was added for the whole age.
	idleRollPart = 16
	// A smaller part of a chunk is not worth a compressed file of its own, which takes at least a block.
	filePart = 128
	// rollsPerAge is how often a busy log is sealed within the age. Its records wait for one such part longer than the age at most, and it
	// has as many plain segments.
	rollsPerAge = 4
)

// Segment describes a segment. Times are in milliseconds.
type Segment struct {
	Base, End int64 // offsets
	// ArrivedBytes is the size of its appends as they were written, packed or not. The limits of a segment count these.
	ArrivedBytes int64
	// UnpackedBytes is their size in chunks, which decides whether there is enough to compress.
	UnpackedBytes int64
	DiskBytes     int64

	Begun      int64 // the time of its first append
	Written    int64 // and of its last
	Time       int64 // from which retention measures its age
	Compressed bool
	Compacted  bool
	// MayUnpack means that it is compressed, but may have packed appends that would shrink.
	MayUnpack bool
	// Complete means that it is known to have ended at segment.bytes or segment.ms, and not early. Those may have been raised since.
	Complete bool
	// Fixed means that its file stays as it is: it does not shrink, or has lost records.
	Fixed bool
	// Held means that its file must stay for now: it awaits a repair, or has bytes beyond its end that are still needed.
	Held bool
}

// Log describes a log at one moment.
type Log struct {
	Config     *topicconfig.Topic
	Disabled   bool // the topic or the cluster does not compress
	DiskFull   bool // there may be no room for a compressed copy
	OverLimit  bool // it takes more than retention.bytes, so its sealed segments are due whatever their age
	ChunkBytes int64
	Segments   []Segment // the last is the active one
	LogStart   int64
	Committed  int64 // the records below this offset are
	Cleaned    int64 // compaction has passed the offsets below this
	HurryBelow int64 // the records below this offset are due whatever their age
	Now        int64
}

// Plan is what to do with a log.
type Plan struct {
	// Next is the index of the segment to compress now, or -1. Extends says that it is added to the one before.
	Next    int
	Extends bool
	// Roll says that the active segment is to be sealed. A log that has segments waiting is not, since it would only gain files.
	Roll bool

	// Revisit is the index of a compressed segment whose packed appends may be unpacked when nothing else is due, or -1. It is not pending:
	// most turn out to have none.
	Revisit int

	PendingBytes int64 // plain bytes that will be compressed
	WaitingBytes int64 // those of them that are due, whatever holds them up
	DueSince     int64 // when the oldest of those that only need a worker became due
}

// Plan returns what is due.
func (l *Log) Plan() Plan {
	p := Plan{Next: -1, Revisit: -1, DueSince: l.Now}
	last := len(l.Segments) - 1
	for i := range l.Segments {
		if p.Revisit < 0 && i < last && l.revisits(&l.Segments[i]) {
			p.Revisit = i
		}
		if !l.Pending(i) {
			continue
		}
		s := &l.Segments[i]
		p.PendingBytes += s.ArrivedBytes

		dueAt := l.dueAt(i)
		if dueAt <= l.Now {
			p.WaitingBytes += s.ArrivedBytes
		} else if i == last && p.Next >= 0 && s.Begun+l.age() <= l.Now { // It is not sealed while others wait, so it waits too.
			p.WaitingBytes += s.ArrivedBytes
		}
		runnable := dueAt <= l.Now && l.ready(s)
		if runnable {
			p.DueSince = min(p.DueSince, dueAt)
		}
		switch {
		case i == last:
			p.Roll = p.Next < 0 && !s.Held && s.Base < l.Committed && l.rollDue(s)
		case runnable && p.Next < 0:
			p.Next = i
			p.Extends = l.extends(i)
		}
	}
	return p
}

// Pending reports whether the i-th segment will be compressed, if it stays as it is.
func (l *Log) Pending(i int) bool {
	s := &l.Segments[i]
	switch {
	case s.Compressed || !l.mayChange(s):
		return false
	case i == len(l.Segments)-1:
		return s.UnpackedBytes >= l.ChunkBytes/idleRollPart
	}
	return s.UnpackedBytes >= l.ChunkBytes/filePart || l.extends(i)
}

// mayChange reports whether compression may replace a segment, and whether that would last long enough to pay.
func (l *Log) mayChange(s *Segment) bool {
	return !l.Disabled && l.Config.CompressAfter >= 0 && !s.Fixed && s.End > max(l.LogStart, s.Base) && !l.expiresSoon(s)
}

func (l *Log) revisits(s *Segment) bool { return s.MayUnpack && l.mayChange(s) && l.ready(s) }

// Shrinks reports whether a limit of bytes waits for the i-th segment to be compressed. On a full disk it might wait for good.
func (l *Log) Shrinks(i int) bool { return !l.DiskFull && l.Pending(i) }

func (l *Log) age() int64 { return l.Config.CompressAfter.Milliseconds() }

func (l *Log) hurried(s *Segment) bool { return s.Base < l.HurryBelow }

// dueAt returns when the i-th segment is due.
func (l *Log) dueAt(i int) int64 {
	s := &l.Segments[i]
	if l.hurried(s) || (l.OverLimit && i < len(l.Segments)-1) {
		return min(s.Written+l.age(), l.Now)
	}
	return s.Written + l.age()
}

// ready reports whether nothing holds a segment up. It must be committed: a damaged chunk is repaired as a whole, from replicas that have
// all of it.
func (l *Log) ready(s *Segment) bool {
	if s.End > l.Committed { //rule: only committed records are compressed; off: false
		return false
	}
	return !s.Held
}

func (l *Log) rollDue(s *Segment) bool {
	if s.UnpackedBytes < l.ChunkBytes {
		return l.Now-s.Written >= l.age()
	}
	return l.hurried(s) || l.Now-s.Begun >= l.age()/rollsPerAge
}

// expiresSoon reports whether retention would delete a segment before it has been compressed for as long as it was plain. The store has
// the records of a tiered topic, so its local retention counts.
func (l *Log) expiresSoon(s *Segment) bool {
	c := l.Config
	keep := c.RetentionAge
	if c.RemoteStorage && !c.RemoteCopyDisabled {
		keep = c.LocalRetentionAge
	}
	if !c.CleanupDelete || keep < 0 {
		return false
	}

	life := keep.Milliseconds() - (l.Now - min(s.Time, l.Now))
	if l.hurried(s) || l.OverLimit {
		return life <= 0
	}
	wait := max(l.age()-(l.Now-s.Written), 0)
	return life-wait <= l.age()
}

// extends reports whether the i-th segment is to be added to the one before. Together they stay within the limits of one segment.
// Compaction must find both as it has left them, or neither.
func (l *Log) extends(i int) bool {
	if i == 0 {
		return false
	}
	before, s := &l.Segments[i-1], &l.Segments[i]
	usable := before.Compressed && !before.Complete && !before.Fixed && !before.Held && before.End == s.Base && before.End > l.LogStart
	uncleaned := !before.Compacted && !s.Compacted && before.Base >= l.Cleaned
	// This takes the segment to shrink as much as the one before has.
	grown := float64(before.DiskBytes) * (1 + float64(s.ArrivedBytes)/float64(max(before.ArrivedBytes, 1)))
	fits := grown <= float64(l.Config.RollBytes()) && l.fitsOne(before, before.ArrivedBytes+s.ArrivedBytes, s.Written)
	return usable && uncleaned && fits
}

// fitsOne reports whether a segment that began with first could have grown to so many bytes, and have been active until a time.
func (l *Log) fitsOne(first *Segment, bytes, until int64) bool {
	age := l.Config.SegmentAge
	if l.Config.CleanupCompact {
		age = min(age, l.Config.MaxCompactionLag)
	}
	return bytes <= l.Config.SegmentBytes && until-first.Begun < age.Milliseconds()
}

// FirstYoung returns the index of the first segment whose records would still be in the active one without early rolls. Compaction leaves
// those alone. Users count on segment.ms and segment.bytes to keep the newest values and tombstones readable, as in Kafka.
func (l *Log) FirstYoung() int {
	first := max(len(l.Segments)-1, 0)
	var bytes int64
	for i := len(l.Segments) - 1; i >= 0; i-- {
		s := &l.Segments[i]
		bytes += s.ArrivedBytes
		if s.Complete || s.Compacted || s.Base < l.Cleaned || !l.fitsOne(s, bytes, l.Now) {
			break
		}
		first = i
	}
	return first
}
