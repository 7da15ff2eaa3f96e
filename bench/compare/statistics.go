package compare

import (
	"fmt"
	"slices"
	"strconv"

	"golang.org/x/perf/benchmath"
)

// RoundsMin is the fewest rounds with which the test can be significant. With three, two samples have no overlap by pure chance
// one time in ten.
const RoundsMin = 4

const (
	alpha = 0.05
	// spreadMax is the widest range of the ratios, as a fraction of their median, at which the host counts as quiet.
	spreadMax = 0.20
)

// Row compares one figure of one part.
type Row struct {
	Workload  string `json:"workload"`
	Part      string `json:"part,omitempty"`
	Placement string `json:"placement"`
	Metric    string `json:"metric"`
	Unit      string `json:"unit"`
	// Better is "lower" or "higher".
	Better string `json:"better"`
	// Noise is the fraction by which the medians must differ for the difference to count.
	Noise     float64   `json:"noise"`
	A         []float64 `json:"a"` // By round, for the rounds in which both sides were measured.
	B         []float64 `json:"b"`
	MedianA   float64   `json:"median_a"`
	MedianB   float64   `json:"median_b"`
	Ratio     float64   `json:"ratio"` // The median of A/B over the pairs, or 0 if there is none.
	RatioLow  float64   `json:"ratio_low"`
	RatioHigh float64   `json:"ratio_high"`
	P         float64   `json:"p"` // The p-value of the Mann-Whitney U test, exact for small samples.
	Verdict   Verdict   `json:"verdict"`
	Noisy     bool      `json:"noisy"` // the ratios spread over more than spreadMax
}

// Verdict is the conclusion drawn from a row.
type Verdict string

// Verdicts.
const (
	Better    Verdict = "better" // A is better than B.
	Worse     Verdict = "worse"
	Alike     Verdict = "no difference beyond noise"
	TooNoisy  Verdict = "host too noisy for a verdict"
	TooFew    Verdict = "too few rounds for a verdict"
	NoFigures Verdict = "too little to be measured"
	OneSided  Verdict = "measured on one side only"
	Partial   Verdict = "not comparable: some brokers were not measured"
)

// Judge computes the medians, ratios and verdict from A and B.
//
// A difference counts if the test finds it significant and the medians differ by more than the noise floor. If the ratios
// spread over more than spreadMax, it counts only when every pair agrees: there is then a difference, but of uncertain size.
func (r *Row) Judge() {
	r.Verdict = NoFigures
	if len(r.A) == 0 {
		return
	}
	r.MedianA, r.MedianB = median(r.A), median(r.B)
	r.P = 1
	ratios := make([]float64, len(r.A))
	for i := range r.A {
		// A zero means that the quantity was too small to measure, so there is no ratio.
		if r.A[i] <= 0 || r.B[i] <= 0 {
			return
		}
		ratios[i] = r.A[i] / r.B[i]
	}
	r.Ratio, r.RatioLow, r.RatioHigh = median(ratios), slices.Min(ratios), slices.Max(ratios)
	r.Noisy = r.RatioHigh-r.RatioLow > spreadMax*r.Ratio
	sample := func(of []float64) *benchmath.Sample {
		return benchmath.NewSample(slices.Clone(of), &benchmath.Thresholds{CompareAlpha: alpha})
	}
	r.P = benchmath.AssumeNothing.Compare(sample(r.A), sample(r.B)).P
	r.Verdict = r.verdict()
}

func (r *Row) verdict() Verdict {
	less, more := r.RatioHigh < 1-r.Noise, r.RatioLow > 1+r.Noise
	switch {
	case len(r.A) < RoundsMin:
		return TooFew
	case r.Noisy && !less && !more:
		return TooNoisy
	case r.P >= alpha || r.Ratio >= 1-r.Noise && r.Ratio <= 1+r.Noise:
		return Alike
	case (r.Ratio < 1) == (r.Better == "lower"):
		return Better
	}
	return Worse
}

// Says returns the verdict as text for a table.
func (r *Row) Says() string {
	switch r.Verdict {
	case Better, Worse:
		text := fmt.Sprintf("%s (p %.3f)", r.Verdict, r.P)
		if r.Noisy {
			text += "; host too noisy to say by how much"
		}
		return text
	case Alike:
		return fmt.Sprintf("%s (p %.3f)", r.Verdict, r.P)
	}
	return string(r.Verdict)
}

func median(of []float64) float64 {
	s := slices.Sorted(slices.Values(of))
	n := len(s)
	if n%2 == 1 {
		return s[n/2]
	}
	return (s[n/2-1] + s[n/2]) / 2
}

// Spread returns the median of at least one figure, and their range as text.
func Spread(of []float64) (middle float64, between string) {
	return median(of), Number(slices.Min(of)) + "-" + Number(slices.Max(of))
}

// Number formats a figure with three significant digits, or as an integer from 100 on.
func Number(v float64) string {
	switch {
	case v == 0:
		return "0"
	case v >= 100 || v <= -100:
		return strconv.FormatFloat(v, 'f', 0, 64)
	}
	return strconv.FormatFloat(v, 'g', 3, 64)
}

// Medians formats both medians, with "-" for a side that was not measured.
func (r *Row) Medians() (a, b string) {
	format := func(median float64) string {
		if len(r.A) == 0 && median == 0 {
			return "-"
		}
		return Number(median)
	}
	return format(r.MedianA), format(r.MedianB)
}

// Ratios formats the median ratio and its range, or returns "-" if there is none.
func (r *Row) Ratios() string {
	if r.Ratio == 0 {
		return "-"
	}
	return fmt.Sprintf("%s (%s-%s)", Number(r.Ratio), Number(r.RatioLow), Number(r.RatioHigh))
}
