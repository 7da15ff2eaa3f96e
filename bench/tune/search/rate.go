package search

import "math"

const (
	// rateStep is the resolution of rates, as a ratio. A candidate must carry so much more than the best one.
	rateStep = 1.2
	// RateMin is the lowest rate that is tried, in records per second.
	RateMin = 100
	rateMax = 1e9
)

// beginRate finds the highest rate at which the start holds the bound.
func (s *search) beginRate() error {
	const stride = 4
	tooHigh := math.Inf(1)
	for rate := s.Rate; rate >= RateMin; rate = math.Round(rate / stride) {
		held, err := s.holdsAt(s.Start, rate)
		if err != nil {
			return err
		}
		if held {
			return s.climb(rate, tooHigh, stride)
		}
		if float64(s.Start.WaitMs()) >= s.BoundMs {
			break // A lower rate only makes its clients wait longer.
		}
		tooHigh = rate
	}
	return nil
}

// climb raises the best candidate's rate from one that held: by strides until one is too high, and then by bisection.
func (s *search) climb(held, tooHigh, stride float64) error {
	for {
		s.BestRate = held
		if s.Best == s.Start {
			s.StartRate = held
		}

		rate := math.Round(min(held*stride, math.Sqrt(held*tooHigh)))
		if tooHigh <= held*rateStep || rate > rateMax {
			return nil
		}
		holds, err := s.holdsAt(s.Best, rate)
		switch {
		case err != nil:
			return err
		case holds:
			held = rate
		default:
			tooHigh = rate
		}
	}
}

// holdsAt repeats a trial that carried the rate but missed the bound, which one stall of the host can cause.
func (s *search) holdsAt(c Candidate, rate float64) (bool, error) {
	t, err := s.try(c, rate)
	if err == nil && t.Carried && !s.holds(t) {
		t, err = s.try(c, rate)
	}
	return s.holds(t), err
}

// challengeRate makes c the best candidate if it holds a rate that the best one does not. A loser thus takes a trial or two, and
// only a winner gets a search for its own highest rate.
func (s *search) challengeRate(c Candidate) error {
	rate, stride := math.Round(s.BestRate*rateStep), 1.4
	if s.BestRate == 0 {
		rate, stride = s.Rate, 4
	}
	held, err := s.holdsAt(c, rate)
	if err != nil || !held {
		return err
	}

	best, err := s.try(s.Best, rate)
	if err != nil {
		return err
	}
	if !s.holds(best) {
		s.Best = c
	}
	return s.climb(rate, math.Inf(1), stride)
}
