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

func TestHeavyTopicsMoveWhileFramesAreFull(t *testing.T) {
	var c HeavyTopics
	f := func(now time.Duration, full bool, load int64, want bool) {
		t.Helper()
		c.Observe(now, full)
		if got := c.Heavy(now, load, 0, 1600); got != want {
			t.Errorf("at %v, a topic with %d of 1600 is heavy: %v", now, load, got)
		}
	}
	f(0, false, 1600, false)
	f(time.Second, true, 1600, true)
	f(2*time.Second, false, 101, true)
	f(3*time.Second, false, 100, false)
	f(10*time.Second, false, 1600, true)
	if c.Heavy(10*time.Second, 1600, 101, 1600) {
		t.Error("a topic moves although none is light")
	}
	f(11*time.Second, false, 1600, false)
}
