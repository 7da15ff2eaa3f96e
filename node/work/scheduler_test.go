package work

import (
	"slices"
	"testing"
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
