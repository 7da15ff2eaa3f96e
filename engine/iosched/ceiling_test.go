package iosched

import (
	"math"
	"testing"
	"time"
)

func TestCeilingLetsBurstsPassAndHoldsASaturatedDisk(t *testing.T) {
	const speed, floor, none = 100, 200, math.MaxInt64
	var c Ceiling
	var s DirtySample
	f := func(why string, dirty, writtenBack, want int64) {
		t.Helper()
		s = DirtySample{s.At + time.Second, dirty, s.WrittenBack + writtenBack, s.Lagging}
		if got := c.Update(s, speed, floor); got != want {
			t.Fatalf("%s: ceiling %d, want %d", why, got, want)
		}
	}
	f("a steady load", 250, 90, none)
	f("a steady load that writeback keeps up with", 250, 90, none)
	s.Lagging = true
	f("a burst", 400, 100, none)
	f("a burst", 800, 100, none)
	f("it drains", 700, 100, none)
	f("many small files on an idle disk", 700, 10, none)
	f("cold reads take the rest of the disk", 700, 60, none)
	f("the kernel throttles", 710, 100, 710)
	for ceiling := int64(710); ceiling > floor; ceiling -= 10 {
		f("saturated", ceiling, 100, ceiling-10)
	}
	s.Lagging = false
	f("at the floor", floor, 100, floor)
	f("the load falls, and idle segments keep their dirty pages", floor, 60, none)
}
