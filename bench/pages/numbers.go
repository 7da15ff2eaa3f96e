package main

import (
	"fmt"
	"math"
	"slices"
	"strconv"

	"millrace/bench/internal/figures"
)

// behindFrom is the factor from which millrace counts as behind. Smaller differences are noise on any shared host.
const behindFrom = 1.05

const notMeasured = "not measured"

// deficit returns the factor by which millrace's value is worse than Kafka's. Without a direction any difference counts, so that no
// figure is overlooked.
func deficit(better figures.Direction, ours, theirs float64) float64 {
	switch {
	case ours == theirs || better == figures.Neither:
		return 1
	case better == figures.More:
		return theirs / ours
	case better == figures.Less:
		return ours / theirs
	}
	return max(ours/theirs, theirs/ours)
}

// rounded keeps two significant digits, since no figure repeats more closely.
func rounded(v float64) string {
	if v == 0 {
		return "0"
	}
	v, _ = strconv.ParseFloat(strconv.FormatFloat(v, 'e', 1, 64), 64) // What was formatted can be parsed.
	decimals := max(1-int(math.Floor(math.Log10(math.Abs(v)*1.001))), 0)
	text := strconv.FormatFloat(v, 'f', decimals, 64)
	for i := len(text) - 3; decimals == 0 && i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// withRange returns the middle of some values, and their range if they differ.
func withRange(middle float64, values []float64) string {
	low, high := rounded(slices.Min(values)), rounded(slices.Max(values))
	if low == high {
		return low
	}
	return fmt.Sprintf("%s (%s-%s)", rounded(middle), low, high)
}
