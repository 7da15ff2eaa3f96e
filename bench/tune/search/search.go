package search

import "errors"

// Goal is what the search optimises within the bound.
type Goal string

// The goals.
const (
	Cost       Goal = "cost"       // The lowest cost at the problem's rate.
	Throughput Goal = "throughput" // The highest rate.
)

// Problem says what to search for, and from where.
type Problem struct {
	Goal      Goal        `json:"goal"`
	BoundMs   float64     `json:"p99_bound_ms"`
	Rate      float64     `json:"records_per_second"` // For Throughput it is only the first guess.
	Start     Candidate   `json:"start"`
	Held      []Dimension `json:"held,omitempty"` // These stay as they are at the start.
	Brokers   int         `json:"brokers"`        // At least 1.
	Consumers int         `json:"consumers_per_group"`
}

// Lab runs trials.
type Lab interface {
	// Measure runs a trial, whose figures are not filled in yet. An error ends the search.
	Measure(Trial) (Figures, error)
	// TrialsLeft estimates how many more trials fit into the time. It is not called before the first.
	TrialsLeft() int
}

// Outcome is how a search ended.
type Outcome string

// Only Confirmed is a recommendation.
const (
	Confirmed    Outcome = "confirmed"
	NoneBetter   Outcome = "none better"
	NotConfirmed Outcome = "not confirmed" // The best candidate did not win again.
	NoneHolds    Outcome = "none holds the bound"
	Unfinished   Outcome = "unfinished"
)

// Result is what a search has found.
type Result struct {
	Outcome Outcome   `json:"outcome"`
	Best    Candidate `json:"best"`
	// StartRate and BestRate are the highest rates that held the bound, or 0. Only the goal Throughput has them.
	StartRate float64 `json:"start_records_per_second,omitempty"`
	BestRate  float64 `json:"best_records_per_second,omitempty"`
	CutShort  bool    `json:"cut_short"` // Time ran out before all candidates were tried.
	Trials    []Trial `json:"trials"`
	Pairs     []Pair  `json:"pairs"` // Those that confirmed Best, or failed to.
}

const (
	// trialsFirst are run whatever the lab estimates: its first estimates are poor, and without them there is nothing to confirm.
	trialsFirst = 4
	// TrialsMin is the least that lets a search confirm anything.
	TrialsMin = trialsFirst + trialsReserved
)

var errTimeToConfirm = errors.New("the remaining trials are reserved for the confirmation")

// search is the state of Run.
type search struct {
	Problem
	Result
	lab Lab
}

// Run searches. With the lab's error it returns what it has found until then.
func Run(p Problem, lab Lab) (Result, error) {
	s := &search{Problem: p, lab: lab, Result: Result{Outcome: Unfinished, Best: p.Start}}
	err := s.descend()
	s.CutShort = errors.Is(err, errTimeToConfirm)
	if err == nil || s.CutShort {
		err = s.conclude()
	}
	return s.Result, err
}

// descend challenges the best candidate with its neighbours, until a pass over all dimensions changes nothing.
func (s *search) descend() error {
	begin, challenge := s.beginCost, s.challengeCost
	if s.Goal == Throughput {
		begin, challenge = s.beginRate, s.challengeRate
	}
	if err := begin(); err != nil {
		return err
	}

	for {
		before := s.Best
		for _, d := range Dimensions() {
			for _, change := range s.moves(d) {
				c := s.Best
				change(&c)
				if len(s.trialsOf(c)) > 0 {
					continue
				}
				if err := challenge(c); err != nil {
					return err
				}
			}
		}
		if s.Best == before {
			return nil
		}
	}
}

// try measures a candidate, unless the time is needed for the confirmation.
func (s *search) try(c Candidate, rate float64) (Trial, error) {
	if len(s.Trials) >= trialsFirst && s.lab.TrialsLeft() <= trialsReserved {
		return Trial{}, errTimeToConfirm
	}
	return s.measure(Trial{Candidate: c, Rate: rate})
}

func (s *search) measure(t Trial) (_ Trial, err error) {
	t.Figures, err = s.lab.Measure(t)
	if err == nil {
		s.Trials = append(s.Trials, t)
	}
	return t, err
}

func (s *search) trialsOf(c Candidate) (trials []Trial) {
	for _, t := range s.Trials {
		if t.Candidate == c {
			trials = append(trials, t)
		}
	}
	return trials
}

func (s *search) holds(t Trial) bool { return t.Holds(s.BoundMs) }
