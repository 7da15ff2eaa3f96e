package bench

import "testing"

func TestSearchRate(t *testing.T) {
	f := func(limit, want float64, runs int) {
		t.Helper()
		got, err := searchRate(1000, func(rate float64) (bool, error) { runs--; return rate <= limit, nil })
		if got != want || runs != 0 || err != nil {
			t.Errorf("limit %v: found %v, want %v; %d runs left, %v", limit, got, want, runs, err)
		}
	}
	f(5600, 5500, 7)
	f(1000, 1000, 5)
	f(300, 250, 4)
	f(0, 0, 4)
	f(1e9, rateMax, 11)
}
