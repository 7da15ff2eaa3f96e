package bench

import (
	"errors"
	"testing"
)

func TestUntilWarm(t *testing.T) {
	errBeyond := errors.New("no further pass")
	f := func(wantErr error, costs ...float64) {
		t.Helper()
		passes := 0
		err := UntilWarm(func() (float64, error) {
			if passes == len(costs) {
				return 0, errBeyond
			}
			passes++
			return costs[passes-1], nil
		})
		if passes != len(costs) || !errors.Is(err, wantErr) {
			t.Errorf("%v: ended after %d passes with %v", costs, passes, err)
		}
	}
	f(nil, 5, 5, 5)
	f(nil, 8, 4, 3, 2.9, 2.9)
	f(nil, 8, 9, 4, 4, 4)
	f(nil, 4, 8, 5)
	f(nil, 4096, 2048, 1024, 512, 256, 128, 64, 32, 16, 8, 4, 2)
	f(errBeyond, 8, 4)
	f(errBeyond)
}
