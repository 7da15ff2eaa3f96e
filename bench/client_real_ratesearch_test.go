package bench

import (
	"math"
	"testing"
	"time"
)

// TestRateSearch runs two searches against one queue, whose capacity halves on the way.
func TestRateSearch(t *testing.T) {
	searches := []*rateSearch{newRateSearch(), newRateSearch()}
	queued := 0.0
	for _, capacity := range []float64{400_000, 200_000} {
		served := 0.0
		longest := 0.0
		for second := range 130 {
			offered := searches[0].rate + searches[1].rate
			done := min(queued+offered, capacity)
			queued += offered - done
			for _, s := range searches {
				s.step(done*s.rate/offered, 300*time.Millisecond+time.Duration(queued/capacity*1e9))
			}
			if second >= 30 {
				served += done / 100
				longest = max(longest, queued/capacity)
			}
		}
		if served < 0.95*capacity || longest > 1 {
			t.Errorf("found %.0f of %.0f with a queue of up to %.1f s, want at least 95 %% and at most 1 s", served, capacity, longest)
		}
	}
}

// TestRateSearchIsNoSawTooth runs a search against brokers that carry 800 records a second, but not evenly.
func TestRateSearchIsNoSawTooth(t *testing.T) {
	const ticks, warmup, seconds = 20, 60, 300
	f := func(name string, capacity func(tick int, served float64) float64) {
		t.Helper()
		type waiting struct {
			since   int
			records float64
		}
		var queue []waiting
		var served, measured float64
		s := newRateSearch()

		for second := range warmup + seconds {
			var done, waited float64
			for tick := second * ticks; tick < (second+1)*ticks; tick++ {
				queue = append(queue, waiting{tick, s.rate / ticks})
				for room := capacity(tick, served); room > 0 && len(queue) > 0; {
					n := min(room, queue[0].records)
					room -= n
					served += n
					done += n
					waited += n * float64(tick-queue[0].since) / ticks
					queue[0].records -= n
					if queue[0].records == 0 {
						queue = queue[1:]
					}
				}
			}
			s.step(done, time.Duration(ratio(waited, done)*1e9))
			if second >= warmup {
				measured += done / seconds
			}
		}
		if measured < 0.95*800 || measured > 1.03*800 {
			t.Errorf("%s: found %.0f records/s, want 95 to 103 %% of 800", name, measured)
		}
	}

	pausing := func(pause, every int) func(int, float64) float64 {
		return func(tick int, _ float64) float64 {
			if tick%every >= every-pause {
				return 0
			}
			return 800.0 / ticks * float64(every) / float64(every-pause)
		}
	}
	f("steady", pausing(0, ticks))
	f("a pause of 0.6 s in 5 s", pausing(12, 5*ticks))
	f("a pause of 2 s in 10 s", pausing(2*ticks, 10*ticks))

	var tokens, paid float64
	f("a quota with a burst of 10 s", func(_ int, served float64) float64 {
		tokens = min(tokens+800/ticks-(served-paid), 8000)
		paid = served
		if tokens <= 0 {
			return 0
		}
		return math.Inf(1)
	})
}
