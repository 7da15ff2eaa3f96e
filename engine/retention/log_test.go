package retention

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"millrace/engine/compressplan"
	"millrace/engine/topicconfig"
)

const (
	minute = 60_000
	mib    = 1 << 20
)

func TestExcess(t *testing.T) {
	segment := func(arrived, disk, from, until int64) compressplan.Segment {
		return compressplan.Segment{ArrivedBytes: arrived, UnpackedBytes: arrived, DiskBytes: disk, Compressed: disk < arrived,
			Begun: -from * minute, Written: -until * minute, Time: -until * minute}
	}
	// f applies a limit of 10 MiB to compressed segments of 5 MiB, which two plain ones of 20 MiB follow.
	f := func(name string, want, history int, change func(*compressplan.Log)) {
		t.Helper()
		segments := slices.Repeat([]compressplan.Segment{segment(50*mib, 5*mib, 60, 50)}, history)
		segments = append(segments, segment(20*mib, 20*mib, 20, 2), segment(20*mib, 20*mib, 2, 0))
		for i := range segments {
			segments[i].Base, segments[i].End = int64(10*i), int64(10*i+10)
		}
		config := &topicconfig.Topic{CompressAfter: 8 * time.Minute, SegmentBytes: 1 << 30, SegmentAge: 24 * time.Hour, CleanupDelete: true,
			RetentionAge: -1, RetentionBytes: 10 * mib, MaxCompactionLag: math.MaxInt64}
		l := &compressplan.Log{Config: config, ChunkBytes: mib, Segments: segments, Committed: math.MaxInt64, OverLimit: true}
		change(l)
		if got := Describe(l, Of(config)).Excess(); got != want {
			t.Errorf("%s: %d segments are beyond the limit, want %d", name, got, want)
		}
	}
	f("history that fits", 0, 2, func(*compressplan.Log) {})
	f("history that does not", 2, 4, func(*compressplan.Log) {})
	f("a burst that is held up", 0, 2, func(l *compressplan.Log) { l.Segments[2].Held = true })
	f("a burst with a short retention", 0, 2, func(l *compressplan.Log) { l.Config.RetentionAge = 10 * time.Minute })
	f("a burst that does not shrink", 2, 2, func(l *compressplan.Log) { l.Segments[2].Fixed = true })
	f("a topic that is not compressed", 3, 2, func(l *compressplan.Log) { l.Config.CompressAfter = -1 })
	f("a cluster that does not compress", 3, 2, func(l *compressplan.Log) { l.Disabled = true })
	f("a topic that does not delete", 0, 4, func(l *compressplan.Log) { l.Config.CleanupDelete = false })
	f("a compacted log that would be one segment", 0, 4, func(l *compressplan.Log) { l.Config.CleanupCompact = true })
	f("one whose first segment is complete", 1, 4, func(l *compressplan.Log) { l.Config.CleanupCompact, l.Segments[0].Complete = true, true })
}

func TestCut(t *testing.T) {
	// f has segments of 10, 10 and 2 MiB, with a record in each MiB. They are 30, 20 and 10 minutes old.
	f := func(name string, want int64, limits Limits, changes ...func(*Log)) {
		t.Helper()
		l := &Log{Limits: limits, Deletable: 2, Committed: 22, Segments: []Segment{
			{End: 10, Bytes: 10 * mib, Time: -30 * minute}, {End: 20, Bytes: 10 * mib, Time: -20 * minute},
			{End: 22, Bytes: 2 * mib, Time: -10 * minute}}}
		for _, change := range changes {
			change(l)
		}
		if got := l.Cut(func(i int, needed int64) int64 { return l.Segments[i].End - needed/mib }); got != want {
			t.Errorf("%s: the log starts at %d, want %d", name, got, want)
		}
	}
	f("no limit", 0, Limits{Age: -1, Bytes: -1})
	f("just as old as the limit", 10, Limits{Age: 20 * time.Minute, Bytes: -1})
	f("all too old", 22, Limits{Age: time.Minute, Bytes: -1})
	f("a young segment first", 0, Limits{Age: time.Minute, Bytes: -1}, func(l *Log) { l.Segments[0].Time = 0 })
	f("a young one below the start", 22, Limits{Age: time.Minute, Bytes: -1}, func(l *Log) { l.Segments[0].Time, l.Start = 0, 10 })
	f("records that are not committed", 15, Limits{Age: time.Minute, Bytes: -1}, func(l *Log) { l.Committed = 15 })
	f("no bytes", 22, Limits{Age: -1, Bytes: 0})
	f("whole segments", 10, Limits{Age: -1, Bytes: 5 * mib})
	f("a trim", 17, Limits{Age: -1, Bytes: 5 * mib, Trims: true})
	f("within the slack", 10, Limits{Age: -1, Bytes: 11 * mib, Trims: true})
	f("a size that is not final", 15, Limits{Age: -1, Bytes: 5 * mib, Trims: true}, func(l *Log) { l.Segments[2].Shrinks = true })
}

func TestWaitEndsWhenTheRecordsGo(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 10_000 {
		m := Limits{Age: time.Duration(random.IntN(20)-1) * time.Minute, Bytes: 1000 * int64(random.IntN(20)-1)}
		age, after, growth := random.Int64N(1500), random.Int64N(25_000), random.Int64N(4)
		gone := func(seconds int64) bool {
			return m.Expired(-1000*age, 1000*seconds) || m.Exceeded(after+growth*seconds)
		}

		wait, goes := m.Wait(float64(age), float64(after), float64(growth))
		early := goes && !gone(int64(wait)+1)
		late := (goes && wait >= 1 && gone(int64(wait)-1)) || (!goes && gone(1e6))
		if early || late {
			t.Fatalf("%+v: records that are %d s old, before %d bytes and %d more a second, wait %v (%v)", m, age, after, growth, wait, goes)
		}
	}
}
