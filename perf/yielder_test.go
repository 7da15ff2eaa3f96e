package perf

import (
	"testing"
	"time"
)

// The steps are those of a gzip stream of 64 MiB.
func TestL13YieldsCostNoMoreThanTheWorkOnAStarvedHost(t *testing.T) {
	const steps = 2048
	f := func(cost time.Duration) (yields int) {
		var y Yielder
		for range steps {
			y.yieldUnlessSkipped(func() time.Duration { yields++; return cost })
		}
		return yields
	}
	if yields := f(100 * time.Microsecond); yields != steps {
		t.Errorf("%d of %d steps let a woken thread pass", yields, steps)
	}
	for _, slice := range []time.Duration{time.Millisecond, 3 * time.Millisecond, 20 * time.Millisecond} {
		if yields := f(slice); yields < 2 || time.Duration(yields-1)*slice > steps*yieldStepTime {
			t.Errorf("%d yields of %v each", yields, slice)
		}
	}
}
