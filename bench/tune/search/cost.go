package search

// These are ratios of two costs. A first trial that gains less than gainPromising is dropped, and one that gains gainObvious is
// believed. Between them a fresh pair decides, in which the gain must show again, and reach gainStep on average.
const (
	gainPromising = 1.03
	gainStep      = 1.07
	gainObvious   = 1.35
)

// gain returns how many times cheaper after is than before. For the goal Cost a share of the bytes counts as much as that share of
// the CPU time, and there is no gain in more bytes: where storage and traffic are billed, they cost far more than the brokers' CPUs.
func (p *Problem) gain(before, after Figures) float64 {
	switch {
	case after.CPUMicros == 0: // No record arrived.
		return 0
	case p.Goal == CPU:
		return before.CPUMicros / after.CPUMicros
	case after.TakesMoreBytes(before):
		return 0
	}
	return before.CPUMicros / after.CPUMicros / after.BytesGrowth(before)
}

// beginCost measures the start, and again if it misses the bound: one stall of the host decides the p99 of a short trial.
func (s *search) beginCost() error {
	t, err := s.try(s.Start, s.Rate)
	if err == nil && !s.holds(t) {
		_, err = s.try(s.Start, s.Rate)
	}
	return err
}

// usuallyHolds reports whether a candidate has held the bound in at least half of its trials.
func (s *search) usuallyHolds(c Candidate) bool {
	trials := s.trialsOf(c)
	return len(trials) > 0 && 2*count(trials, s.holds) >= len(trials)
}

// challengeCost makes c the best candidate if it is cheaper within the bound, or nearer to a bound that is not held yet.
func (s *search) challengeCost(c Candidate) error {
	first, err := s.try(c, s.Rate)
	if err != nil || first.Refusal != "" {
		return err
	}

	best := Typical(s.trialsOf(s.Best))
	if !s.usuallyHolds(s.Best) {
		if s.holds(first) || (first.P99Ms > 0 && first.P99Ms*gainObvious < best.P99Ms) {
			s.Best = c
		}
		return nil
	}

	if s.Goal == Cost && s.usuallyHolds(s.Start) && first.TakesMoreBytes(Typical(s.trialsOf(s.Start))) {
		return nil // Steps that are each within chance must not add up.
	}
	gain := s.gain(best, first.Figures)
	if gain < gainPromising {
		return nil
	}
	if gain >= gainObvious && s.holds(first) {
		s.Best = c
		return nil
	}
	return s.rematch(c, gain)
}

// rematch measures a promising candidate next to the best one, since the host's speed drifts.
func (s *search) rematch(c Candidate, firstGain float64) error {
	second, err := s.try(c, s.Rate)
	if err != nil || !s.usuallyHolds(c) || second.CPUMicros == 0 {
		return err
	}
	best, err := s.try(s.Best, s.Rate)
	if err != nil {
		return err
	}

	gain := s.gain(best.Figures, second.Figures)
	if gain >= gainPromising && (firstGain+gain)/2 >= gainStep {
		s.Best = c
	}
	return nil
}
