package progress

import (
	"math/rand/v2"
	"testing"
	"time"

	"millrace/engine/retention"
)

// Retention is run on a log that grows evenly, and must first take a record at the check that Expiry has named.
func TestExpiryIsTheCheckAtWhichRetentionTakesARecord(t *testing.T) {
	const recordBytes, checkSeconds, checksMax = 1 << 10, 60, 200
	random := rand.New(rand.NewPCG(1, 1))
	trimmed := 0
	for range 2000 {
		limits := retention.Limits{Age: -1, Bytes: recordBytes * (1 + random.Int64N(20_000)), Trims: random.IntN(4) > 0}
		if random.IntN(2) == 0 {
			limits.Age = time.Duration(random.IntN(3*3600))*time.Second + time.Second/2
		}
		l := Log{SegmentSeconds: 1e9, SegmentBytes: 1, NextCheck: checkSeconds, CheckSeconds: checkSeconds}
		l.SetLimits(limits)
		actual := retention.Log{Limits: limits, Committed: 1 << 60}
		var end int64
		for age := random.Int64N(4) * 600; age >= 0; age -= 600 {
			records := 1 + random.Int64N(10_000)
			for i := range l.Segments {
				l.Segments[i].After += records * recordBytes
			}
			l.Segments = append(l.Segments, Segment{Base: end, End: end + records, Bytes: records * recordBytes, Time: float64(-age)})
			end += records
			actual.Segments = append(actual.Segments, retention.Segment{End: end, Bytes: records * recordBytes, Time: -1000 * age})
		}
		offset, write := random.Int64N(end), 8*random.Int64N(2)

		want := Never
		actual.Deletable = len(actual.Segments)
		actual.Segments = append(actual.Segments, retention.Segment{})
		for at := int64(checkSeconds); at <= checksMax*checkSeconds && want == Never; at += checkSeconds {
			actual.Now = 1000 * at
			actual.Segments[actual.Deletable] = retention.Segment{End: end + write*at, Bytes: write * at * recordBytes, Time: actual.Now}
			start := actual.Cut(func(i int, needed int64) int64 { return actual.Segments[i].End - needed/recordBytes })
			if start > offset {
				want = float64(at)
			}
			if start > offset && actual.Due() <= l.find(offset) {
				trimmed++
			}
		}
		if got := l.Expiry(offset, 0 /* read */, float64(write)); got != want && min(got, want) <= checksMax*checkSeconds {
			t.Fatalf("offset %d of %+v, with %d records a second, expires in %v s, want %v", offset, l, write, got, want)
		}
	}
	if trimmed < 100 {
		t.Errorf("only %d records were taken by a trim", trimmed)
	}
}
