package main

import (
	"fmt"

	"golang.org/x/perf/benchmath"

	"millrace/bench/compare"
)

// savingMin is the percentage that a fork must save to be worth its code.
const savingMin = 3

// pairsMin is the fewest pairs that give an interval.
const pairsMin = 6

// pairs holds the costs of neighbouring runs with and without a fork.
type pairs struct{ with, without []float64 }

// saving returns the median percentage that the fork saves, and its confidence interval. Too few pairs give an infinite one.
func (p pairs) saving(confidence float64) benchmath.Summary {
	var savings []float64
	for i := range p.with {
		savings = append(savings, 100*(1-p.with[i]/p.without[i]))
	}
	return benchmath.AssumeNothing.Summary(benchmath.NewSample(savings, &benchmath.DefaultThresholds), confidence)
}

// settled reports whether more pairs are needless. It asks for more confidence than the verdict does, because it is asked often.
func (p pairs) settled() bool {
	s := p.saving(0.99)
	return s.Lo >= savingMin || s.Hi < savingMin
}

// String returns the cells of a table row.
func (p pairs) String() string {
	s, verdict := p.saving(0.95), "none"
	if s.Lo >= savingMin {
		verdict = "pays"
	} else if s.Hi < savingMin {
		verdict = fmt.Sprint("under ", savingMin, " %")
	}
	median := func(of []float64) string {
		middle, _ := compare.Spread(of)
		return compare.Number(middle)
	}
	return fmt.Sprintf("%s | %s | %s | %d | %s", median(p.with), median(p.without), p.savingText(), len(p.with), verdict)
}

func (p pairs) savingText() string {
	s := p.saving(0.95)
	return fmt.Sprintf("%.1f (%.1f to %.1f)", s.Center, s.Lo, s.Hi)
}
