package search

import (
	"errors"
	"slices"
)

// Goal is what the search optimises within the bound.
type Goal string

// The goals.
const (
	Cost       Goal = "cost"       // The least CPU time and bytes at the problem's rate, without trading bytes for CPU time.
	CPU        Goal = "cpu"        // The least CPU time at the problem's rate, whatever the bytes.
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

// Result is what a search has found. Best has the partitions of the start.
type Result struct {
	Outcome Outcome   `json:"outcome"`
	Best    Candidate `json:"best"`
	// StartRate and BestRate are the highest rates that held the bound, or 0. Only the goal Throughput has them.
	StartRate float64 `json:"start_records_per_second,omitempty"`
	BestRate  float64 `json:"best_records_per_second,omitempty"`
	CutShort  bool    `json:"cut_short"` // Time ran out before all candidates were tried.
	Trials    []Trial `json:"trials"`
	Pairs     []Pair  `json:"pairs"` // Those that confirmed Best, or failed to.
	// Repartitioned is nil unless another partition count seemed better still.
	Repartitioned *Alternative `json:"repartitioned,omitempty"`
}

// Alternative is the best candidate with another partition count.
type Alternative struct {
	Outcome  Outcome   `json:"outcome"`
	Best     Candidate `json:"best"`
	BestRate float64   `json:"best_records_per_second,omitempty"`
	// Pairs have Result.Best as their start if that was confirmed, and the problem's start otherwise.
	Pairs []Pair `json:"pairs"`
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
	s.Held = append(slices.Clone(p.Held), Partitions)
	err := s.begin()
	if err == nil {
		err = s.descend()
	}
	if err = s.endDescent(err); err == nil {
		err = s.conclude()
	}
	if err != nil || s.Outcome == Unfinished || !p.searches(Partitions) {
		return s.Result, err
	}

	result := s.Result
	s.Held = p.Held
	result.Repartitioned, err = s.repartition()
	result.Trials = s.Trials
	result.CutShort = s.CutShort
	return result, err
}

// repartition goes on from a concluded search, with other partition counts. It returns nil if none takes the lead.
func (s *search) repartition() (*Alternative, error) {
	if s.Outcome == Confirmed {
		s.Start, s.StartRate = s.Best, s.BestRate
	}
	s.Outcome = Unfinished
	s.Pairs = nil
	leads := func() bool { return s.Best.Partitions != s.Start.Partitions }

	err := s.challengeIn(Partitions)
	if err == nil && leads() {
		err = s.descend()
	}
	if err = s.endDescent(err); !leads() {
		return nil, err
	}
	if err == nil {
		err = s.conclude()
	}
	return &Alternative{Outcome: s.Outcome, Best: s.Best, BestRate: s.BestRate, Pairs: s.Pairs}, err
}

// endDescent takes the error of a descent, and returns nil if its best candidate can be confirmed.
func (s *search) endDescent(err error) error {
	if errors.Is(err, errTimeToConfirm) {
		s.CutShort = true
		return nil
	}
	return err
}

func (s *search) begin() error {
	if s.Goal == Throughput {
		return s.beginRate()
	}
	return s.beginCost()
}

// descend challenges the best candidate with its neighbours, until a pass over all dimensions changes nothing.
func (s *search) descend() error {
	for {
		before := s.Best
		for _, d := range Dimensions() {
			if err := s.challengeIn(d); err != nil {
				return err
			}
		}
		if s.Best == before {
			return nil
		}
	}
}

// challengeIn challenges the best candidate with its neighbours in one dimension that have not been tried.
func (s *search) challengeIn(d Dimension) error {
	challenge := s.challengeCost
	if s.Goal == Throughput {
		challenge = s.challengeRate
	}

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
	return nil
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
