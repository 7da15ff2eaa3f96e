package netio

import (
	"maps"
	"time"

	"golang.org/x/time/rate"
)

// rateDelayMin is the shortest pause for the connection rate limit, so that several connections can be accepted after each
// pause.
const rateDelayMin = 10 * time.Millisecond

// bucket limits new connections per second, with a burst of one second's worth. The zero value has no limit.
type bucket struct{ limiter *rate.Limiter }

// set changes the rate; 0 removes the limit. Changing from one rate to another does not refill the bucket.
func (b *bucket) set(now time.Time, perSecond int) {
	switch {
	case perSecond == 0:
		b.limiter = nil
	case b.limiter == nil:
		b.limiter = rate.NewLimiter(rate.Limit(perSecond), perSecond)
	default:
		b.limiter.SetLimitAt(now, rate.Limit(perSecond))
		b.limiter.SetBurstAt(now, perSecond)
	}
}

// wait returns the time until one more connection is allowed, or 0 if it is allowed now.
func (b *bucket) wait(now time.Time) time.Duration {
	if b.limiter == nil {
		return 0
	}
	missing := max(1-b.limiter.TokensAt(now), 0)
	return time.Duration(missing / float64(b.limiter.Limit()) * float64(time.Second))
}

// take counts a connection, even if it exceeds the rate.
func (b *bucket) take(now time.Time) {
	if b.limiter != nil {
		b.limiter.ReserveN(now, 1)
	}
}

// Limits are the connection limits that can change at run time. The first three correspond to the ConnectionsMax fields of
// Options.
type Limits struct {
	Max          int
	PerAddress   int
	Overrides    map[string]int
	Rate         int            // new connections per second, across all listeners; 0 means unlimited
	ListenerRate map[string]int // the same for individual listeners, by name
}

// Limit changes the limits. Connections over a rate limit wait in the kernel's backlog, and those over a count limit are closed
// immediately. Open connections are not affected. Limit may be called at any time; the rates take effect asynchronously.
func (s *Server) Limit(to Limits) error {
	if err := s.limits.set(to.Max, to.PerAddress, to.Overrides); err != nil {
		return err
	}
	s.metrics.ConnectionsMax.Store(int64(s.limits.most()))
	s.metrics.ConnectionRateMax.Store(int64(to.Rate))

	// The buckets belong to loop 0, which accepts all connections. The task runs later, so it gets a copy of the caller's map.
	listeners := maps.Clone(to.ListenerRate)
	s.loops[0].Post(taskFunc(func(l *Loop) {
		now := time.Now()
		s.rate.set(now, to.Rate)
		for _, a := range l.acceptors {
			a.rate.set(now, listeners[a.listener.Name])
		}
	}))
	return nil
}

// pauseForRate pauses accepting until the rate limits allow another connection, and reports whether it paused.
func (a *acceptor) pauseForRate() bool {
	if a.rate.limiter == nil && a.server.rate.limiter == nil {
		return false
	}
	now := time.Now()
	wait := max(a.rate.wait(now), a.server.rate.wait(now))
	if wait == 0 {
		return false
	}

	a.server.metrics.AcceptHolds.Add(1)
	a.pause(max(wait, rateDelayMin))
	return true
}
