package bench

import (
	"slices"
	"testing"
	"time"
)

func TestGate(t *testing.T) {
	g := &gate{limit: 250}
	for range 10 {
		if !g.take(100) {
			t.Fatal("the warm-up is bounded")
		}
	}
	g.marked.Store(50)
	var got []bool
	for range 5 {
		got = append(got, g.take(100))
	}
	if !slices.Equal(got, []bool{true, true, true, false, false}) {
		t.Errorf("%v", got)
	}
	if g.measures(49) || !g.measures(50) {
		t.Error("what began before the mark counts")
	}
}

func TestLatency(t *testing.T) {
	r, h := newRecorder(), newHistogram()
	for i := range int64(10_000) {
		r.record((i+1)*100_000, 1) // 0.1 ms to 1 s
	}
	r.record(int64(48*time.Hour), 1) // beyond the bound
	r.record(-5, 1)
	r.moveTo(h)
	r.moveTo(h)
	l := newLatency("x", h)
	near := func(got, want float64) bool { return got > want*0.998 && got < want*1.002 }
	if l.Count != 10_002 || !near(l.P50, 500) || !near(l.P90, 900) || !near(l.P99, 990) || !near(l.P999, 999) || !near(l.Max, 86_400_000) {
		t.Errorf("%+v", l)
	}
}
