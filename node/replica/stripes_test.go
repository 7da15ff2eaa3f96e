package replica

import (
	"testing"
	"time"
)

func TestStripesSpreadAtOnceAndGatherLate(t *testing.T) {
	var s Stripes
	now := time.Duration(0)
	f := func(load float64, during time.Duration, want int) {
		t.Helper()
		for end := now + during; now < end; now += time.Second / 2 {
			s.Observe(now, load, 8)
		}
		if s.Count() != want {
			t.Errorf("%d links after a load of %v for %v, want %d", s.Count(), load, during, want)
		}
	}
	f(0.9, time.Minute, 1)
	f(1.1, time.Second, 2)
	f(0.6, time.Minute, 2)
	f(1e300, time.Second, 8)
	f(0.1, 9*time.Second, 8)
	f(5, time.Second, 8)
	f(1.2, 11*time.Second, 3)
	f(0, 11*time.Second, 1)
}
