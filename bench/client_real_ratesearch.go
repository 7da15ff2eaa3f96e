package bench

import (
	"context"
	"math"
	"sync"
	"time"

	"millrace/bench/omb"
	"millrace/internal/sleep"
)

// This file finds the highest sustained rate while a workload file with a rate of 0 runs. All rates are in records per second.

const (
	searchEvery = time.Second
	searchFrom  = 1000 // records per second
	// queueMax is how far the mean latency may rise above its lowest before a rate counts as too high.
	queueMax = 200 * time.Millisecond
	// A queue lowers the rate by as much as drains it in drainTime, but at most by half.
	drainTime = 6 * time.Second
	// Once the queue is gone, the rate rises by rampMin and ever faster.
	rampMin, rampGrowth = 0.01, 1.3
	// What was reached is remembered for so many steps, so that one slow second is not taken for the cluster's limit.
	rememberedSteps = 20
	// A second in which nothing arrived may be a pause that the cluster makes up for, so it leaves this much room above the mean.
	pauseRoom = 1.25
)

// rateSearch holds a rate at the highest that producers and consumers sustain. It never stops adapting, since a page cache or
// burst credits make a cluster faster at first.
//
// The run reports its mean, so the cluster must not stand idle after a queue. The search therefore keeps the level that the
// cluster carries apart from the rate that drains a queue, and returns to that level at once.
type rateSearch struct {
	rate    float64       // What the producers are to send now.
	level   float64       // What the cluster is thought to carry.
	ramp    float64       // The fraction by which level rises in the next step without a queue.
	lowest  time.Duration // The lowest mean latency so far. Anything above it is taken for time in a queue.
	reached []float64     // The rates of the last rememberedSteps steps.
}

func newRateSearch() *rateSearch {
	return &rateSearch{rate: searchFrom, level: searchFrom, ramp: 1, lowest: math.MaxInt64}
}

// step takes the rate that was reached and the mean latency since the last step, and sets s.rate for the next. It reports whether the
// rate was too high, which means that a queue has formed or that nothing arrived.
func (s *rateSearch) step(reached float64, latency time.Duration) (tooHigh bool) {
	s.reached = append(s.reached[max(len(s.reached)+1-rememberedSteps, 0):], reached)
	mean := 0.0
	for _, each := range s.reached {
		mean += each / float64(len(s.reached))
	}

	carried := pauseRoom * mean
	var queue time.Duration
	if reached > 0 {
		s.lowest = min(s.lowest, latency)
		carried = max(reached, mean)
		queue = latency - s.lowest
	}

	if reached > 0 && queue <= queueMax {
		s.level = min(s.level*(1+s.ramp), omb.RateMax)
		s.ramp = min(s.ramp*rampGrowth, 1)
		s.rate = s.level
		return false
	}

	s.level = max(min(s.level, carried), searchFrom/100)
	s.ramp = rampMin
	s.rate = s.level * max(1-queue.Seconds()/drainTime.Seconds(), 0.5)
	return true
}

// searchIfAsked adapts the producers' rate until stop is called, unless the rate is fixed. It goes by the slower of producers and
// consumers; each of the Settings.Readers groups receives every record.
func (l *clientLoad) searchIfAsked(ctx context.Context) (stop func()) {
	if l.settings.Rate > 0 {
		return func() {}
	}

	search := newRateSearch()
	peakedInWarmup := false
	l.setGap(search.rate, len(l.producers))

	ctx, cancel := context.WithCancel(ctx)
	var searching sync.WaitGroup
	searching.Go(func() {
		var producing, consuming progress
		for at := time.Now(); sleep.For(ctx, searchEvery); at = time.Now() {
			records, latency := advance(&producing, l.producers)
			if len(l.consumers) > 0 {
				received, delay := advance(&consuming, l.consumers)
				latency = max(latency, delay)
				if l.runner.options.Processes <= 1 { // Otherwise these consumers get other records than these producers send.
					records = min(records, received/int64(l.settings.Readers))
				}
			}

			if search.step(float64(records)/time.Since(at).Seconds(), latency) {
				// measuredFrom is 0 until the warm-up ends.
				peakedInWarmup = peakedInWarmup || l.gate.measuredFrom.Load() == 0
				l.notBefore.Store(l.runner.clock.now()) // The producers skip what is overdue, which would only prolong the queue.
			}
			l.setGap(search.rate, len(l.producers))
		}
	})

	return func() {
		cancel()
		searching.Wait()
		if !peakedInWarmup {
			l.runner.note("the search was still climbing at the end of the warm-up, so the rate is too low: give it a longer --warmup")
		}
	}
}

// progress is a snapshot of some clients' records and the sum of their latencies.
type progress struct{ records, waitedMicros int64 }

func (w *clientWorker) progress() progress { return progress{w.records.Load(), w.waited.Load()} }

// advance updates a snapshot, and returns the number and the mean latency of the records since.
func advance[W interface{ progress() progress }](p *progress, clients []W) (records int64, latency time.Duration) {
	before := *p
	*p = progress{}
	for _, c := range clients {
		now := c.progress()
		p.records += now.records
		p.waitedMicros += now.waitedMicros
	}

	records = p.records - before.records
	return records, time.Duration((p.waitedMicros-before.waitedMicros)/max(records, 1)) * time.Microsecond
}
