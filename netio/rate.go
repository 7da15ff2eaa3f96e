package netio

import (
	"maps"
	"time"

	"golang.org/x/time/rate"
)

// rateDelayMin is the least time that accepting waits for its rate: then some connections come at once.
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

// Limits bound connections. The first three are those of Options.
type Limits struct {
	Max          int
	PerAddress   int
	Overrides    map[string]int
	Rate         int            // new ones in a second, of all listeners; 0: any number
	ListenerRate map[string]int // of single listeners by name
}

// Limit changes the limits. What comes too fast waits in the kernel, what is too much is closed at once; connections that
// are open stay. It may be called at any time, and takes effect soon.
func (s *Server) Limit(to Limits) error {
	if err := s.limits.set(to.Max, to.PerAddress, to.Overrides); err != nil {
		return err
	}
	s.metrics.ConnectionsMax.Store(int64(s.limits.most()))
	s.metrics.ConnectionRateMax.Store(int64(to.Rate))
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

// held pauses accepting until the rates allow one more connection, and tells whether it did.
func (a *acceptor) held() bool {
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
