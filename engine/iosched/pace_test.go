package iosched

import (
	"slices"
	"testing"
	"time"
)

func TestJobsShareAQuarterOfTheTime(t *testing.T) {
	for _, jobs := range []int{1, 3} {
		for _, step := range []time.Duration{100 * time.Microsecond, 10 * time.Millisecond} {
			var p Pace
			var worked time.Duration
			next, steps := make([]time.Duration, jobs), make([]int, jobs)
			for slices.Min(next) < 10*time.Second {
				i := slices.Index(next, slices.Min(next))
				next[i] += step + p.Step(next[i], next[i]+step)
				steps[i]++
				worked += step
			}
			if share := worked.Seconds() / 10; share < 0.2 || share > 0.3 || slices.Min(steps) < slices.Max(steps)/20 {
				t.Errorf("%d jobs with steps of %v take %v of them", jobs, step, steps)
			}
		}
	}
}

func TestBatchFollowsTheDisk(t *testing.T) {
	for perFile, want := range map[time.Duration]int{10 * time.Millisecond: batchMin, 250 * time.Microsecond: 40, time.Microsecond: BatchMax} {
		var p Pace
		for range 100 {
			p.Measure(p.Batch(), time.Duration(p.Batch())*perFile)
		}
		if got := p.Batch(); got < want-1 || got > want {
			t.Errorf("at %v a file, a batch has %d, want %d", perFile, got, want)
		}
	}
}

func TestHurriedJobMeetsItsDeadlineWithoutABurst(t *testing.T) {
	const work = 10 * time.Millisecond
	left := 5 * time.Second
	for steps := 99; steps >= 0; steps-- {
		left -= work
		rest := Hurry(restMax, left, steps)
		if left -= rest; rest < work || left < 0 {
			t.Fatalf("with %d steps to go it rests for %v, which leaves %v", steps, rest, left)
		}
	}
	if late, early := Hurry(restMax, -time.Second, 5), Hurry(restMax, time.Hour, 5); late != 0 || early != restMax {
		t.Errorf("a late job rests for %v, and an early one for %v", late, early)
	}
}
