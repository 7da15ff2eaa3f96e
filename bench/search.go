package bench

import (
	"context"
	"math"
	"sync"
	"time"

	"millrace/bench/omb"
	"millrace/internal/sleep"
)

const (
	searchEvery = time.Second
	searchFrom  = 1000 // records per second
	// queueMax is how far the mean latency may rise above its lowest before a rate counts as too high.
	queueMax = 200 * time.Millisecond
	// After it was too high, the rate drops to searchBackoff of what was reached, and then rises by rampMin and ever faster.
	searchBackoff, rampMin, rampGrowth = 0.9, 0.01, 1.5
)

// rateSearch keeps a rate near the highest that producers and consumers sustain. It never stops adapting, since a page cache or
// burst credits make a cluster faster at first. Several of them share a cluster as TCP connections share a link.
type rateSearch struct {
	rate, ramp float64
	lowest     time.Duration
}

func newRateSearch() *rateSearch {
	return &rateSearch{rate: searchFrom, ramp: 1, lowest: math.MaxInt64}
}

// step takes the rate that was reached and the mean latency since the last step. It reports whether the rate was too high.
func (s *rateSearch) step(reached float64, latency time.Duration) (tooHigh bool) {
	if reached > 0 {
		s.lowest = min(s.lowest, latency)
	}
	if reached > 0 && latency-s.lowest <= queueMax {
		s.rate, s.ramp = min(s.rate*(1+s.ramp), omb.RateMax), min(s.ramp*rampGrowth, 1)
		return false
	}
	s.rate, s.ramp = max(min(s.rate, searchBackoff*reached), s.rate/2, searchFrom/100), rampMin
	return true
}

// searchIfAsked adapts the producers' rate until stop is called, unless the rate is fixed.
func (l *clientLoad) searchIfAsked(ctx context.Context) (stop func()) {
	if l.settings.Rate > 0 {
		return func() {}
	}
	search, found := newRateSearch(), false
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
				found = found || l.gate.marked.Load() == 0
				l.notBefore.Store(l.runner.clock.now())
			}
			l.setGap(search.rate, len(l.producers))
		}
	})
	return func() {
		cancel()
		searching.Wait()
		if !found {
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
		p.records, p.waitedMicros = p.records+now.records, p.waitedMicros+now.waitedMicros
	}
	records = p.records - before.records
	return records, time.Duration((p.waitedMicros-before.waitedMicros)/max(records, 1)) * time.Microsecond
}
