package balance

import (
	"slices"
	"testing"
	"time"
)

// server has loops whose work can be divided at will.
type server struct {
	*Balancer
	work  []float64
	now   time.Duration
	moves int
}

func (s *server) run(d time.Duration) (used int) {
	for end := s.now + d; s.now < end; s.now += Period {
		for i, work := range s.work {
			if work == 0 {
				continue
			}
			if m := s.Report(i, s.now, min(work, 1)); m.Fraction > 0 {
				s.Moved(i, s.now, m)
				s.work[i], s.work[m.To] = work*(1-m.Fraction), s.work[m.To]+work*m.Fraction
				s.moves++
			}
		}
	}
	return len(slices.DeleteFunc(slices.Clone(s.work), func(work float64) bool { return work == 0 }))
}

func TestLoopsFollowTheLoadWithoutFlapping(t *testing.T) {
	for _, c := range []struct {
		work        float64
		least, most int
	}{{0.1, 1, 1}, {0.59, 1, 1}, {0.7, 2, 2}, {3, 5, 10}, {9, 14, 16}, {30, 16, 16}} {
		s := &server{Balancer: New(16, 0.6), work: make([]float64, 16)}
		s.work[s.Place(0)] = c.work
		if used := s.run(2 * time.Second); used < c.least || used > c.most {
			t.Errorf("work for %v loops is on %d: %.2f", c.work, used, s.work)
		}
		s.run(time.Minute)
		s.moves = 0
		if s.run(time.Minute); s.moves > 0 {
			t.Errorf("%d moves under steady work for %v loops", s.moves, c.work)
		}
		for i := range s.work {
			s.work[i] *= 0.1 / c.work
		}
		if used := s.run(20 * time.Second); used != 1 || s.work[0] == 0 {
			t.Errorf("after work for %v loops, a light load is on %.2f", c.work, s.work)
		}
	}
}

func TestOnePauseMovesNothing(t *testing.T) {
	b := New(4, 0.6)
	for i, sample := range []float64{0.1, 0.1, 1, 0.1} {
		if m := b.Report(0, time.Duration(i)*Period, sample); m.Fraction > 0 {
			t.Errorf("report %d: %+v", i, m)
		}
	}
}

func TestNewConnectionsAvoidABusyLoopUntilItIsSilent(t *testing.T) {
	b := New(4, 0.6)
	b.Report(0, 0, 1)
	b.Report(0, Period, 1)
	if busy, silent := b.Place(Period), b.Place(time.Second); busy != 1 || silent != 0 {
		t.Errorf("they go to the loops %d and %d", busy, silent)
	}
}
