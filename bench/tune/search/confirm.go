package search

import (
	"math"
	"slices"
)

const (
	// PairCount is the number of pairs that confirm a candidate.
	PairCount = 4
	// trialsReserved has two trials to spare, since the lab only estimates its time.
	trialsReserved = 2*PairCount + 2
	// gainWorthwhile is the least ratio of costs that is recommended. It is well above gainStep, so that what one search has
	// overlooked in the noise is too little for the next to recommend.
	gainWorthwhile = 1.2
	// missesMax is how many of the pairs may have a stall of the host that takes the best candidate beyond the bound.
	missesMax = 1
)

// Pair is two trials in a row, at the same rate.
type Pair struct {
	Start Trial `json:"start"`
	Best  Trial `json:"best"`
}

// conclude sets the outcome.
func (s *search) conclude() error {
	switch {
	case !slices.ContainsFunc(s.Trials, func(t Trial) bool { return t.Candidate != s.Start }) && s.CutShort:
		s.Outcome = Unfinished
	case !slices.ContainsFunc(s.trialsOf(s.Best), s.holds):
		s.Outcome = NoneHolds
	case s.Best == s.Start:
		s.Outcome = NoneBetter
	default:
		return s.confirm()
	}
	return nil
}

// confirm measures the best candidate against the start. If it proves too close to the bound, a more modest claim gets pairs of
// its own.
func (s *search) confirm() error {
	rate := s.Rate
	if s.Goal == Throughput {
		// The highest rate that held once is at the edge, where chance decides.
		rate = s.saferRate(s.BestRate)
	}

	for len(s.Pairs) < PairCount {
		if err := s.measurePair(rate); err != nil {
			return err
		}
		if count(s.Pairs, func(p Pair) bool { return !s.holds(p.Best) }) <= missesMax {
			continue
		}

		safer, saferRate := s.retreat(rate)
		if (safer == s.Best && saferRate == rate) || safer == s.Start || s.lab.TrialsLeft() < 2*PairCount {
			s.Outcome = NotConfirmed
			return nil
		}
		s.Best, rate = safer, saferRate
		s.Pairs = nil
	}

	s.Outcome = NotConfirmed
	if s.wonAgain() {
		s.Outcome = Confirmed
	}
	return nil
}

// measurePair swaps the order from pair to pair, so that a drift of the host favours neither side.
func (s *search) measurePair(rate float64) (err error) {
	number := len(s.Pairs) + 1
	pair := Pair{
		Start: Trial{Candidate: s.Start, Rate: rate, Pair: number},
		Best:  Trial{Candidate: s.Best, Rate: rate, Pair: number},
	}
	order := []*Trial{&pair.Start, &pair.Best}
	if number%2 == 0 {
		slices.Reverse(order)
	}

	for _, t := range order {
		if *t, err = s.measure(*t); err != nil {
			return err
		}
	}
	s.Pairs = append(s.Pairs, pair)
	return nil
}

// saferRate returns two steps less, but stays a step above the start's rate.
func (s *search) saferRate(rate float64) float64 {
	return math.Round(max(rate/(rateStep*rateStep), s.StartRate*rateStep, RateMin))
}

// retreat returns a lower rate or a shorter linger for the best candidate, if there is one.
func (s *search) retreat(rate float64) (Candidate, float64) {
	c := s.Best
	if s.Goal == Throughput {
		return c, s.saferRate(rate)
	}
	lingers := s.lingers()
	if i := slices.IndexFunc(lingers, func(ms int) bool { return ms < c.LingerMs }); i >= 0 && s.searches(Linger) {
		c.LingerMs = lingers[i]
	}
	return c, rate
}

// wonAgain reports whether the start missed the bound in every pair, or cost more in every pair and by enough to matter.
func (s *search) wonAgain() bool {
	if !slices.ContainsFunc(s.Pairs, func(p Pair) bool { return s.holds(p.Start) }) {
		return true
	}
	if s.Goal == Throughput {
		return false
	}

	var gains []float64
	for _, p := range s.Pairs {
		gains = append(gains, s.gain(p.Start.Figures, p.Best.Figures))
	}
	return slices.Min(gains) > 1 && median(gains) >= gainWorthwhile
}
