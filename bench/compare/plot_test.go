package compare

import (
	"math"
	"slices"
	"testing"
)

func TestScaleHoldsAllFigures(t *testing.T) {
	f := func(logarithmic bool, low, high float64, want ...float64) {
		t.Helper()
		marks, share := Plot{Logarithmic: logarithmic, Sides: [2][]Point{{{Low: low, High: high}}}}.scale()
		if !slices.Equal(marks, want) {
			t.Fatalf("%v to %v has lines at %v, want %v", low, high, marks, want)
		}
		if bottom, top := share(marks[0]), share(marks[len(marks)-1]); math.Abs(bottom)+math.Abs(top-1) > 1e-9 {
			t.Errorf("%v to %v has its outer lines at %v and %v of the height", low, high, bottom, top)
		}
	}
	f(false, 3, 70, 0, 20, 40, 60, 80)
	f(true, 0.7, 303, 0.1, 1, 10, 100, 1000)
	f(true, 10, 10, 10, 100)
	f(true, 0, 70, 0, 20, 40, 60, 80)
}
