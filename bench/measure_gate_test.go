package bench

import (
	"slices"
	"testing"
	"time"
)

func TestGate(t *testing.T) {
	g := &gate{bytesMax: 250}
	for range 10 {
		if !g.take(100) {
			t.Fatal("the gate refused bytes during the warm-up, which has no limit")
		}
	}

	g.measuredFrom.Store(50)
	var got []bool
	for range 5 {
		got = append(got, g.take(100))
	}
	if want := []bool{true, true, true, false, false}; !slices.Equal(got, want) {
		t.Errorf("taking 100 bytes five times from a limit of 250: got %v, want %v", got, want)
	}
	if g.measures(49) || !g.measures(50) {
		t.Errorf("from the time 50 on, 49 is measured: %v, and 50: %v; want false and true", g.measures(49), g.measures(50))
	}
}

func TestLatency(t *testing.T) {
	r := newRecorder()
	h := newHistogram()
	for i := range int64(10_000) {
		r.record((i+1)*100_000, 1) // 0.1 ms to 1 s
	}
	r.record(int64(48*time.Hour), 1) // This is clamped to a day.
	r.record(-5, 1)
	r.moveTo(h)
	r.moveTo(h)

	l := newLatency("x", h)
	near := func(got, want float64) bool { return got > want*0.998 && got < want*1.002 }
	if l.Count != 10_002 || !near(l.P50, 500) || !near(l.P90, 900) || !near(l.P99, 990) || !near(l.P999, 999) || !near(l.Max, 86_400_000) {
		t.Errorf("got %+v, want 10002 samples, percentiles near 500, 900, 990 and 999 ms, and a maximum of a day", l)
	}
}
