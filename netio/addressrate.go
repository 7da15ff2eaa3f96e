package netio

import (
	"maps"
	"net/netip"
	"time"
)

const (
	// holdMax is the longest that a connection is delayed for exceeding its address's rate. One that would have to wait longer
	// is closed.
	holdMax = 10 * time.Second
	// ratedAddressesMax limits the number of addresses whose rates are tracked.
	ratedAddressesMax = 1 << 16
)

// addressRates limits new connections per second for each IP address. It is used only on loop 0. The zero value is unlimited.
type addressRates struct {
	other   int // rate for addresses that are not in own; 0 means unlimited
	own     map[netip.Addr]int
	buckets map[netip.Addr]*bucket
}

// LimitAddresses sets the limits on new connections per second for each IP address: own for specific addresses, and other for
// each of the rest. 0 means unlimited. A connection over the limit is not read until the rate allows it, or is closed if that
// would take longer than holdMax. LimitAddresses may be called at any time and takes effect asynchronously.
func (s *Server) LimitAddresses(other int, own map[netip.Addr]int) {
	own = maps.Clone(own)
	s.loops[0].Post(taskFunc(func(*Loop) {
		s.byAddress = addressRates{other: other, own: own, buckets: make(map[netip.Addr]*bucket)}
	}))
}

// take counts a new connection from a. It returns how long to delay the connection, or false if it must be refused. A delayed
// connection takes its token at once, so the next one waits longer. A refused one takes none.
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

// makeRoom drops the buckets that are full if the table has reached its limit: a bucket with all its tokens is the same as a new one.
// If there are none, it drops all buckets, since a client with that many addresses is not restrained by per-address limits anyway.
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
