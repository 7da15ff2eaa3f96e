package engine

import (
	"testing"
	"time"
)

func TestK14ClockJumps(t *testing.T) {
	var c ClockWatch
	wall, mono := time.Unix(1_000_000, 0), time.Unix(0, 0)
	look := func(pass, jump time.Duration, want bool) {
		t.Helper()
		wall, mono = wall.Add(pass+jump), mono.Add(pass)
		if got := c.Trusted(wall, mono); got != want {
			t.Errorf("after %v and a jump of %v: trusted %v", pass, jump, got)
		}
	}
	look(0, 0, true)
	look(5*time.Minute, 0, true)
	look(5*time.Minute, 24*time.Hour, false)
	look(5*time.Minute, 0, false)
	look(5*time.Minute, -24*time.Hour, false) // the clock is corrected
	look(5*time.Minute, 0, false)
	look(5*time.Minute, 0, false)
	look(5*time.Minute, 0, true)
	look(5*time.Minute, -time.Hour, false)
}
