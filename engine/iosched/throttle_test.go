package iosched

import (
	"testing"
	"time"
)

// throttled feeds a Throttle one sample a second, on a disk of 100 bytes a second.
type throttled struct {
	*testing.T
	rule   Throttle
	sample WriteSample
}

func (t *throttled) second(why string, appended, writtenBack int64, paused time.Duration, wantRate int64) {
	t.Helper()
	s := &t.sample
	s.At, s.Appended, s.WrittenBack, s.Paused = s.At+time.Second, s.Appended+appended, s.WrittenBack+writtenBack, s.Paused+paused
	limited := t.rule.Update(*s, 100)
	exceeds := func(bytes int64) bool { return t.rule.Exceeded(s.At+time.Second, s.Appended+bytes) }
	if limited != (wantRate > 0) || exceeds(wantRate-1) || exceeds(wantRate+1) != limited {
		t.Fatalf("%s: the limit is %v, want %d", why, t.rule.rate, wantRate)
	}
}

func TestThrottleLeavesADiskAloneThatKeepsUp(t *testing.T) {
	d := throttled{T: t}
	for range 5 {
		d.second("writes are slow for lack of CPU", 90, 90, time.Second, 0)
	}
}

func TestThrottleLetsABurstPassAndDrainsItsBacklog(t *testing.T) {
	d := throttled{T: t, sample: WriteSample{Lagging: true}}
	d.second("a burst", 900, 100, 0, 0)
	d.second("a burst", 900, 100, 0, 0)
	d.second("the page cache is full", 400, 100, time.Second, 0)
	d.second("the kernel sets the pace", 100, 100, time.Second, 90)
	d.second("the flusher competes", 90, 20, 0, 90)
	d.second("the journal stalls, but writers catch up", 90, 20, time.Second, 90)
	for range 3 {
		d.second("writeback passes pages that the flusher has written", 90, 300, 0, 90)
	}
	d.second("the disk slows down", 50, 50, time.Second, 45)
	for range 3 {
		d.second("it recovers", 45, 100, 0, 45)
	}
	d.second("it has recovered", 45, 100, 0, 90)
	d.sample.Lagging = false
	d.second("the backlog has drained", 100, 100, 0, 90)
	d.second("the load falls", 60, 60, 0, 0)
}

func TestThrottleExemptsSmallAppendsUpToTheirShare(t *testing.T) {
	d := throttled{T: t, sample: WriteSample{Lagging: true}}
	d.second("the page cache is full", 400e6, 100e6, time.Second, 0)
	d.second("the kernel sets the pace", 100e6, 100e6, time.Second, 90e6)
	f := func(why string, bytes int64, appends int, want bool) {
		t.Helper()
		if d.rule.Exempts(bytes, appends) != want {
			t.Errorf("%s: want %t", why, want)
		}
	}

	f("a full batch", 16e3, 1, false)
	f("one record", 1e3, 1, true)
	f("records that gathered during a stall", 50e3, 50, true)
	f("the rest of the share", 8.9e6, 8900, true)
	f("small appends are the heavy load", 100e3, 100, false)

	d.second("the limit holds", 90e6, 100e6, 0, 90e6)
	f("the next interval", 100e3, 100, true)

	d = throttled{T: t}
	d.second("writeback sets the pace", 100e6, 100e6, 0, 0)
	f("a share of that pace", 10e6, 10e3, true)
	f("more than that share", 1e3, 1, false)
}
