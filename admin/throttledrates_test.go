package admin

import (
	"testing"
	"time"

	"millrace/meta/cluster"
	"millrace/node"
)

const testQuota, testWindow = 1000, 11 * time.Second

// nextRates is the reading of a client two seconds after the one before.
func nextRates(before *clientRates, produced int64, held time.Duration, quota float64) *clientRates {
	r := node.ClientReading{Flows: []node.FlowReading{{Recent: node.FlowCounts{Produced: produced}}}}
	r.Recent.Throttled[cluster.ProducerByteRate] = held
	c := newClientRates(r, 2)
	c.limits[cluster.ProducerByteRate] = quota
	c.average(before, testWindow)
	return &c
}

func producedRate(c *clientRates) float64 { return *c.rate(c.Flows[0].Recent.Produced) }

// inBursts sends a window's bytes once in every window, from a phase on, and calls look after each reading.
func inBursts(phase, seconds int, look func(second int, c *clientRates)) (c *clientRates) {
	for second := 2; second <= seconds; second += 2 {
		bursts := (second+phase)/11 - (second+phase-2)/11
		c = nextRates(c, int64(bursts)*11*testQuota, 2*time.Second, testQuota)
		look(second, c)
	}
	return c
}

func TestRateOfAThrottledClientStaysNearItsQuota(t *testing.T) {
	for phase := range 11 {
		inBursts(phase, 1000, func(second int, c *clientRates) {
			if c.preliminary != (second < 22) {
				t.Fatalf("phase %d, second %d: preliminary is %v", phase, second, c.preliminary)
			}
			tolerance := 0.4
			if second > 60 {
				tolerance = 0.2
			}
			if ratio := producedRate(c) / testQuota; !c.preliminary && (ratio < 1-tolerance || ratio > 1+tolerance) {
				t.Fatalf("phase %d, second %d: the rate is %.2f times the quota", phase, second, ratio)
			}
		})
	}
}

func TestAverageEndsWithTheThrottle(t *testing.T) {
	held := inBursts(0, 60, func(int, *clientRates) {})
	f := func(what string, c *clientRates, want float64, preliminary bool) {
		t.Helper()
		if got := producedRate(c); got != want || c.preliminary != preliminary {
			t.Errorf("%s: got %v, preliminary %v; want %v, %v", what, got, c.preliminary, want, preliminary)
		}
	}
	f("never throttled", nextRates(nextRates(nil, 9000, 0, 0), 100, 0, 0), 50, false)
	f("the quota is removed", nextRates(held, 80_000, 0, 0), 40_000, false)
	f("the quota is changed", nextRates(held, 8000, time.Second, 4000), 4000, true)
	f("one reading without a wait", nextRates(held, 7000, 0, testQuota), testQuota, false)

	idle := held
	for range 6 {
		idle = nextRates(idle, 0, 0, testQuota)
	}
	f("idle for a window", idle, 0, false)
}
