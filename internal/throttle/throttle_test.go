package throttle

import (
	"testing"
	"time"
)

func TestBucket(t *testing.T) {
	var b Bucket
	origin := time.Unix(1_000_000, 0)
	f := func(second int, bytes, perSecond int64, wantStart, wantEnd float64) {
		t.Helper()
		start, end := b.Reserve(origin.Add(time.Duration(second)*time.Second), bytes, perSecond)
		if s, e := start.Sub(origin).Seconds(), end.Sub(origin).Seconds(); s != wantStart || e != wantEnd {
			t.Errorf("%d bytes at %d s: got the slot %v to %v, want %v to %v", bytes, second, s, e, wantStart, wantEnd)
		}
	}
	f(0, 500, 100, 0, 5)
	f(1, 100, 100, 5, 6)
	f(0, 100, 100, 6, 7) // Time goes backward.
	f(3, 0, 100, 7, 7)
	f(3, 0, 200, 5, 5)         // A new rate applies to the debt.
	f(100, 200, 200, 100, 101) // Idle time earns nothing.
	f(100, 1<<20, 1, 300, 300+1<<20)
	b.Reset()
	f(100, 1, 1, 100, 101)
}
