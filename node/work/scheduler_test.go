package work

import (
	"slices"
	"testing"
	"time"
)

func TestHeavyClassesShareOneBoundAndTakeTurns(t *testing.T) {
	s := &Scheduler{heavyMax: 2}
	large, busy, order := make(chan struct{}), make(chan struct{}), make(chan Class)
	s.Run(Large, func() { <-large })
	s.Run(Busy, func() { <-busy })
	for _, c := range []Class{Large, Busy, Busy, Replies, Replies, Ordinary} {
		s.Run(c, func() { order <- c })
	}
	got := []Class{<-order}
	if loads := s.Loads(); loads[Replies] != (Load{"replies", 0, 1, 2}) {
		t.Errorf("at the bound: %+v", loads)
	}
	close(busy)
	got = append(got, <-order, <-order, <-order, <-order)
	close(large)
	got = append(got, <-order)
	s.Wait()
	if want := []Class{Ordinary, Replies, Busy, Replies, Busy, Large}; !slices.Equal(got, want) {
		t.Errorf("jobs ran in the order %v, want %v", got, want)
	}
}

func TestJobsOfEveryClassPassThoseThatAreStuckOnADisk(t *testing.T) {
	for c := range classes {
		s, disk, passed := New(), make(chan struct{}), make(chan struct{})
		stuck := s.classMax(c)
		for range stuck {
			s.Run(c, func() { <-disk })
		}
		s.Run(c, func() { close(passed) })
		s.Replace(stuck)
		select {
		case <-passed:
		case <-time.After(time.Minute):
			t.Errorf("a job of class %v waits for the disk", c)
		}
		close(disk)
		s.Wait()
	}
}
