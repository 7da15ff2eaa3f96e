package perf

import (
	"sync"
	"sync/atomic"
)

// Counter is a sum that many CPUs can add to without contention. It is a single word until two additions collide, and from then
// on has one stripe, a partial sum in its own cache line, per P (a processor of the Go scheduler). The zero value is ready to use.
type Counter struct {
	base    atomic.Int64
	stripes atomic.Pointer[[]stripe]
}

type stripe struct {
	sum      atomic.Int64
	reported atomic.Int64 // the part of sum that has been added to Gauge.reported
	_        [len(Padding{}) - 16]byte
}

// Add adds n.
func (c *Counter) Add(n int64) { c.add(n) }

// add adds n and returns the stripe that it used, or nil if it used base.
func (c *Counter) add(n int64) *stripe {
	stripes := c.stripes.Load()
	if stripes == nil {
		if old := c.base.Load(); c.base.CompareAndSwap(old, old+n) {
			return nil
		}
		stripes = c.split()
	}
	s := &(*stripes)[stripeOf(len(*stripes))]
	s.sum.Add(n)
	return s
}

// split makes the stripes, or returns those that a concurrent call has made. base keeps its part of the sum.
func (c *Counter) split() *[]stripe {
	c.stripes.CompareAndSwap(nil, new(make([]stripe, Stripes())))
	return c.stripes.Load()
}

// Load returns the sum. Concurrent additions may or may not be included.
func (c *Counter) Load() int64 {
	sum := c.base.Load()
	if stripes := c.stripes.Load(); stripes != nil {
		for i := range *stripes {
			sum += (*stripes)[i].sum.Load()
		}
	}
	return sum
}

// gaugeDrift is how far a Gauge's stripe may change before it updates the shared estimate. Acquiring and releasing a read
// buffer stays below it.
const gaugeDrift = 256 << 10

// Gauge is a Counter of bytes that is compared with a limit. Far from the limit the comparison reads no stripe.
type Gauge struct {
	sum      Counter
	reported atomic.Int64
	near     sync.Mutex // serialises TryAdd near its limit
}

// Add adds n, which may be negative. A stripe that has moved by more than gaugeDrift adds its change to the shared estimate. An
// addition to base needs no such report, since Estimate reads base itself.
func (g *Gauge) Add(n int64) {
	s := g.sum.add(n)
	if s == nil {
		return
	}
	if sum, reported := s.sum.Load(), s.reported.Load(); max(sum-reported, reported-sum) > gaugeDrift {
		if s.reported.CompareAndSwap(reported, sum) {
			g.reported.Add(sum - reported)
		}
	}
}

// Load returns the sum, which is exact if there are no concurrent additions.
func (g *Gauge) Load() int64 { return g.sum.Load() }

// Estimate returns the sum with an error of at most 256 KiB per stripe.
func (g *Gauge) Estimate() int64 { return g.sum.base.Load() + g.reported.Load() }

// FarBelow reports whether the sum is certainly at most limit, without reading the stripes.
func (g *Gauge) FarBelow(limit int64) bool {
	if stripes := g.sum.stripes.Load(); stripes != nil {
		limit -= int64(len(*stripes)) * gaugeDrift
	}
	return g.Estimate() <= limit
}

// Exceeds reports whether the sum is above limit.
func (g *Gauge) Exceeds(limit int64) bool { return !g.FarBelow(limit) && g.Load() > limit }

// TryAdd adds n unless the sum would exceed limit, and reports whether it did. Concurrent callers that each add many MiB may all
// be refused. It checks again after adding and takes n back if another addition came between, so the sum can briefly be above
// limit.
func (g *Gauge) TryAdd(n, limit int64) bool {
	// Near the limit callers take turns, or each might see the other's addition and both give up. The margin of 8 MiB is room for the
	// additions of callers that did not take the lock.
	if !g.FarBelow(limit - n - stripesMax*gaugeDrift) {
		g.near.Lock()
		defer g.near.Unlock()
	}
	if g.Exceeds(limit - n) {
		return false
	}
	g.Add(n)
	if g.Exceeds(limit) {
		g.Add(-n)
		return false
	}
	return true
}
