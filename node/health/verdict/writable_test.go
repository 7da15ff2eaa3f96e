package verdict

import (
	"testing"
	"time"
)

func TestScriptedDirectoryIsUnwritableOnceARefusalIsConfirmed(t *testing.T) {
	f := func(what string, refusals int, every time.Duration, shortage, passes, want bool) {
		t.Helper()
		var w Writes
		for i := range refusals {
			now := time.Hour + time.Duration(i)*every
			if w.Refused(now, shortage); !w.NeedsCheck() {
				t.Errorf("%s: no check follows", what)
			}
			w.Checked(now, passes)
		}
		if w.Unwritable != want || w.NeedsCheck() != want {
			t.Errorf("%s: %+v", what, w)
		}
	}
	f("one refusal", 1, 0, true, true, false)
	f("one that the check meets too", 1, 0, false, false, true)
	f("a shortage that the check misses", 3, 5*time.Second, true, true, true)
	f("rare shortages", 10, time.Minute, true, true, false)
	f("one bad file", 10, time.Second, false, true, false)
}

func TestScriptedDirectoryReturnsLaterAfterEachRelapse(t *testing.T) {
	var w Writes
	now := time.Hour
	f := func(wellFor, want time.Duration) {
		t.Helper()
		now += wellFor
		failed := now
		for w.Checked(now, false); w.Unwritable; w.Checked(now, true) {
			now += SampleEvery
		}
		if now-failed != want {
			t.Errorf("it has returned after %v, want %v", now-failed, want)
		}
	}
	for _, seconds := range []time.Duration{3, 6, 12, 24, 30, 30} {
		f(10*time.Second, seconds*time.Second)
	}
	f(2*time.Minute, 3*time.Second)
}
