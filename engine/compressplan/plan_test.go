package compressplan

import (
	"math"
	"testing"
	"time"

	"millrace/engine/topicconfig"
)

const (
	minute = 60_000
	mib    = 1 << 20
)

// plain returns a segment that was written between so many minutes ago. logOf gives it offsets.
func plain(bytes, from, until int64) Segment {
	return Segment{ArrivedBytes: bytes, UnpackedBytes: bytes, DiskBytes: bytes,
		Begun: -from * minute, Written: -until * minute, Time: -until * minute}
}

func compressed(bytes, from, until int64) Segment {
	s := plain(bytes, from, until)
	s.Compressed = true
	s.DiskBytes = bytes / 10
	return s
}

// logOf returns a committed log at time 0, with ten offsets to a segment, an age of 8 minutes, and segments of 100 MiB or a day.
func logOf(segments ...Segment) *Log {
	for i := range segments {
		segments[i].Base, segments[i].End = int64(10*i), int64(10*i+10)
	}
	config := &topicconfig.Topic{CompressAfter: 8 * time.Minute, SegmentBytes: 100 * mib, SegmentAge: 24 * time.Hour, CleanupDelete: true,
		RetentionAge: -1, MaxCompactionLag: math.MaxInt64}
	return &Log{Config: config, ChunkBytes: mib, Segments: segments, Committed: math.MaxInt64}
}

func TestPlan(t *testing.T) {
	f := func(name, want string, l *Log, changes ...func(*Log)) {
		t.Helper()
		for _, change := range changes {
			change(l)
		}

		got := "nothing"
		switch p := l.Plan(); {
		case p.Roll:
			got = "roll"
		case p.Extends:
			got = "extend"
		case p.Next >= 0:
			got = "compress"
		case p.Revisit >= 0:
			got = "revisit"
		}
		if got != want {
			t.Errorf("%s: the plan is %s, want %s", name, got, want)
		}
	}
	active := plain(0, 0, 0)
	old := func() *Log { return logOf(plain(5*mib, 20, 8), active) }
	second := func() *Log { return logOf(compressed(50*mib, 600, 20), plain(5*mib, 20, 8), active) }
	hurry := func(l *Log) { l.HurryBelow = math.MaxInt64 }

	f("a young active segment", "nothing", logOf(plain(5*mib, 1, 0)))
	f("a quarter of the age", "roll", logOf(plain(5*mib, 2, 0)))
	f("a trickle", "nothing", logOf(plain(mib-1, 600, 1)))
	f("an idle log", "roll", logOf(plain(100<<10, 600, 8)))
	f("a tiny idle log", "nothing", logOf(plain(10<<10, 600, 600)))
	f("a young sealed segment", "nothing", logOf(plain(5*mib, 20, 7), active))
	f("an old one", "compress", old())
	f("no roll while one waits", "compress", logOf(plain(5*mib, 20, 8), plain(5*mib, 8, 0)))
	f("never", "nothing", old(), hurry, func(l *Log) { l.Config.CompressAfter = -1 })
	f("the largest age", "nothing", old(), func(l *Log) { l.Config.CompressAfter = math.MaxInt64 })
	f("not committed", "nothing", old(), hurry, func(l *Log) { l.Committed = 9 })
	f("deleted", "nothing", old(), func(l *Log) { l.LogStart = 10 })
	f("fixed", "nothing", old(), func(l *Log) { l.Segments[0].Fixed = true })
	f("about to expire", "nothing", old(), func(l *Log) { l.Config.RetentionAge = 15 * time.Minute })
	f("about to expire, in a hurry", "compress", old(), hurry, func(l *Log) { l.Config.RetentionAge = 15 * time.Minute })
	f("a retention of twice the age", "nothing", logOf(plain(5*mib, 2, 0)), func(l *Log) { l.Config.RetentionAge = 16 * time.Minute })
	f("about to be evicted", "nothing", old(), func(l *Log) { l.Config.RemoteStorage = true })
	f("young, in a hurry", "roll", logOf(plain(5*mib, 0, 0)), hurry)
	f("young, beyond retention.bytes", "compress", logOf(plain(5*mib, 0, 0), active), func(l *Log) { l.OverLimit = true })
	f("active, beyond retention.bytes", "nothing", logOf(plain(5*mib, 0, 0)), func(l *Log) { l.OverLimit = true })
	f("a tiny sealed segment", "nothing", logOf(plain(500, 20, 8), active))

	f("behind a compressed one", "extend", second())
	f("a tiny one there", "extend", logOf(compressed(50*mib, 600, 20), plain(500, 20, 8), active))
	f("too large together", "compress", second(), func(l *Log) { l.Config.SegmentBytes = 54 * mib })
	f("within a tenth of retention.bytes", "extend", second(), func(l *Log) { l.Config.RetentionBytes = 60 * mib })
	f("beyond that", "compress", second(), func(l *Log) { l.Config.RetentionBytes = 50 * mib })
	f("too old together", "compress", second(), func(l *Log) { l.Config.SegmentAge = 9 * time.Hour })
	f("behind a cleaned one", "compress", second(), func(l *Log) { l.Cleaned = 10 })
	f("behind a complete one", "compress", second(), func(l *Log) { l.Segments[0].Complete = true })
	f("behind a damaged one", "compress", second(), func(l *Log) { l.Segments[0].Fixed = true })
	f("behind a gap", "compress", second(), func(l *Log) { l.Segments[0].End-- })

	f("packed appends that fill a chunk", "roll", logOf(unpacking(plain(mib/8, 2, 0))))
	f("an idle log of packed appends", "roll", logOf(unpacking(plain(10<<10, 600, 8))))
	f("a small sealed segment of them", "compress", logOf(unpacking(plain(2<<10, 20, 8)), active))
	f("limits count them as they arrived", "extend", logOf(unpacking(compressed(50*mib, 600, 20)), unpacking(plain(mib, 20, 8)), active))

	earlier := func() *Log {
		l := logOf(compressed(50*mib, 600, 20), active)
		l.Segments[0].MayUnpack = true
		return l
	}
	f("chunks that may be packed", "revisit", earlier())
	f("but are damaged", "nothing", earlier(), func(l *Log) { l.Segments[0].Held = true })
	f("but are about to expire", "nothing", earlier(), func(l *Log) { l.Config.RetentionAge = 25 * time.Minute })
	f("but are declined", "nothing", earlier(), func(l *Log) { l.Config.CompressAfter = -1 })
	f("but are still being copied", "nothing", earlier(), func(l *Log) { l.Segments = l.Segments[:1] })
}

// unpacking returns s with eight times as many bytes once it is unpacked.
func unpacking(s Segment) Segment {
	s.UnpackedBytes = 8 * s.ArrivedBytes
	return s
}

func TestPlanCountsWhatIsPendingAndWaiting(t *testing.T) {
	got := logOf(compressed(50*mib, 600, 20), plain(5*mib, 20, 11), plain(3*mib, 11, 2), plain(mib, 1, 0)).Plan()
	want := Plan{Next: 1, Extends: true, Revisit: -1, PendingBytes: 9 * mib, WaitingBytes: 5 * mib, DueSince: -3 * minute}
	if got != want {
		t.Fatalf("the plan is %+v, want %+v", got, want)
	}
}

func TestFirstYoung(t *testing.T) {
	f := func(name string, want int, l *Log) {
		t.Helper()
		if got := l.FirstYoung(); got != want {
			t.Errorf("%s: the first young segment is %d, want %d", name, got, want)
		}
	}
	f("all would be one segment", 0, logOf(compressed(50*mib, 600, 20), plain(mib, 20, 8), plain(mib, 8, 0)))
	f("also once it is unpacked", 0, logOf(unpacking(compressed(50*mib, 600, 20)), plain(mib, 20, 8), plain(mib, 8, 0)))
	f("it would be full", 1, logOf(compressed(99*mib, 600, 20), plain(mib, 20, 8), plain(mib, 8, 0)))
	f("it would be too old", 1, logOf(compressed(50*mib, 1440, 20), plain(mib, 20, 8), plain(mib, 8, 0)))
	forced := logOf(plain(mib, 20, 8), plain(mib, 8, 0))
	forced.Segments[0].Complete = true
	f("it was sealed under a lower segment.ms", 1, forced)
	f("an oversized active segment", 1, logOf(plain(mib, 20, 8), plain(200*mib, 8, 0)))
}

func TestActiveSegmentWaitsBehindAStarvedOne(t *testing.T) {
	f := func(want int64, segments ...Segment) {
		t.Helper()
		if got := logOf(segments...).Plan().WaitingBytes; got != want {
			t.Errorf("%d bytes wait, want %d", got, want)
		}
	}
	f(95*mib, plain(5*mib, 30, 28), plain(90*mib, 28, 0))
	f(5*mib, plain(5*mib, 10, 8), plain(90*mib, 7, 0))
	f(0, plain(90*mib, 28, 0))
}

func TestWhatIsHeldUpWaitsAndIsNoLag(t *testing.T) {
	f := func(name string, change func(*Log)) {
		t.Helper()
		l := logOf(plain(5*mib, 20, 10), plain(0, 0, 0))
		change(l)
		if p := l.Plan(); p.Next >= 0 || p.WaitingBytes != 5*mib || p.DueSince != l.Now {
			t.Errorf("%s: the plan is %+v", name, p)
		}
	}
	f("held", func(l *Log) { l.Segments[0].Held = true })
	f("not committed", func(l *Log) { l.Committed = 9 })
}
