package engine

import (
	"context"
	"errors"
	"testing"
	"time"
)

// A start with a clock far from the time of the last append is refused before anything expires by that clock.
func TestClockFarOff(t *testing.T) {
	s, clock := clocked(t)
	o := s.opts
	o.CheckClock = true
	s.append(s.shard(1, ShardConfig{}), batchOf(1, 10, 1).at(clock.Now().UnixMilli()))
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	f := func(moved time.Duration, refused bool) {
		t.Helper()
		clock.add(moved)
		defer clock.add(-moved)
		s, err := Open(context.Background(), o)
		if refused != errors.Is(err, ErrClock) || refused != (err != nil) {
			t.Errorf("moved by %v: %v", moved, err)
		}
		if err == nil {
			if err := s.Close(); err != nil {
				t.Error(err)
			}
		}
	}
	const day = 24 * time.Hour
	f(0, false)
	f(-25*time.Hour, true)
	f(-time.Hour, false)
	f(300*day, false)
	f(400*day, true)
	o.CheckClock = false
	f(-25*time.Hour, false)
	f(400*day, false)
}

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
