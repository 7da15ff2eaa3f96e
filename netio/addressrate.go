package netio

import (
	"maps"
	"net/netip"
	"time"
)

const (
	// holdMax is how long a connection is held that comes too fast; one that would be held for longer is closed.
	holdMax = 10 * time.Second
	// ratedAddressesMax bounds the addresses whose rates are remembered.
	ratedAddressesMax = 1 << 16
)

// addressRates bound new connections in a second by address. They belong to loop 0. The zero value lets any number.
type addressRates struct {
	other   int // of each address that is not in own; 0: any number
	own     map[netip.Addr]int
	buckets map[netip.Addr]*bucket
}

// LimitAddresses changes how many new connections a second are taken of an address: of those in own, and of each other;
// 0: any number. Those that come too fast are not read for as long as they come too early, or closed where that would be
// long. It may be called at any time, and takes effect soon.
func (s *Server) LimitAddresses(other int, own map[netip.Addr]int) {
	own = maps.Clone(own)
	s.loops[0].Post(taskFunc(func(*Loop) {
		s.byAddress = addressRates{other: other, own: own, buckets: make(map[netip.Addr]*bucket)}
	}))
}

// take counts a connection of an address. It returns for how long that is to be held, and whether it is to be taken at all.
func (r *addressRates) take(a netip.Addr) (hold time.Duration, ok bool) {
	rate, isOwn := r.own[a]
	if !isOwn {
		rate = r.other
	}
	if rate == 0 {
		return 0, true
	}
	now := time.Now()
	b := r.buckets[a]
	if b == nil {
		r.makeRoom(now)
		b = &bucket{}
		b.set(now, rate)
		r.buckets[a] = b
	}
	hold = b.wait(now)
	if hold > holdMax {
		return 0, false
	}
	b.take(now)
	return hold, true
}

// makeRoom forgets addresses that made little use of their rates. Where all make much they begin anew: whoever has so many
// addresses is not bounded by them.
func (r *addressRates) makeRoom(now time.Time) {
	if len(r.buckets) < ratedAddressesMax {
		return
	}
	maps.DeleteFunc(r.buckets, func(_ netip.Addr, b *bucket) bool {
		return b.limiter.TokensAt(now) >= float64(b.limiter.Burst())
	})
	if len(r.buckets) >= ratedAddressesMax {
		clear(r.buckets)
	}
}
