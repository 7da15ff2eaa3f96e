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

func TestCopyOfOldRecordsIsNoSignOfAWrongClock(t *testing.T) {
	leader, r := newPair(t, ShardConfig{})
	leader.late.Store(int64(2 * clockAheadMax))
	leader.putAt(1000)
	r.copyLater(leader)
	r.must(r.s.Close())

	o := r.s.opts
	o.CheckClock = true
	s, err := Open(context.Background(), o)
	r.must(err)
	r.must(s.Close())
}
