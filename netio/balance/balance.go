// Package balance decides which event loops serve connections. It is pure. Times are readings of one monotonic clock.
//
// Every loop that is in use costs wake-ups, so loops are filled in order. One that is busy gives work to another, and one that has
// long been light returns its work to an earlier loop. The two thresholds lie far apart, so that connections do not flap.
package balance

import "time"

const (
	// Period is the interval at which a loop with traffic reports its load. One that is silent for staleAfter is idle.
	Period     = 100 * time.Millisecond
	staleAfter = 3 * Period
	// gatherAfter is how long two loops must have been light together before they are merged.
	gatherAfter = 5 * time.Second
)

// Balancer knows the load of each loop, which is the fraction of time that it works. It is not safe for concurrent use.
type Balancer struct {
	busy  float64
	loops []loop
}

type loop struct {
	load       float64
	at         time.Duration // of the last report
	light      bool
	lightSince time.Duration
}

// New returns a balancer for so many loops, which count as busy above the given load.
func New(loops int, busy float64) *Balancer { return &Balancer{busy, make([]loop, loops)} }

func (b *Balancer) load(i int, now time.Duration) float64 {
	if now-b.loops[i].at > staleAfter {
		return 0
	}
	return b.loops[i].load
}

// firstBelow returns the first loop with less than the given load, or else the least loaded one.
func (b *Balancer) firstBelow(load float64, now time.Duration) (least int) {
	for i := range b.loops {
		if b.load(i, now) < load {
			return i
		}
		if b.load(i, now) < b.load(least, now) {
			least = i
		}
	}
	return least
}

// Place returns the loop for a new connection.
func (b *Balancer) Place(now time.Duration) int { return b.firstBelow(b.busy, now) }

// Move asks a loop to give a fraction of its work to another. The zero value asks for nothing.
type Move struct {
	To       int
	Fraction float64 // 1 for all connections
}

// Gathers reports whether the move empties a light loop. Otherwise it relieves a busy one.
func (m Move) Gathers() bool { return m.Fraction == 1 }

// Report takes a loop's load since its last report, and returns what it is to do. Moved must follow.
func (b *Balancer) Report(i int, now time.Duration, sample float64) Move {
	l := &b.loops[i]
	l.load, l.at = (b.load(i, now)+sample)/2, now // A single pause of the host is no load.
	if l.load > b.busy {
		l.light = false
		to := b.firstBelow(b.busy/2, now)
		if gap := l.load - b.load(to, now); gap > b.busy/2 {
			return Move{to, gap / 2 / l.load}
		}
		return Move{}
	}
	to := b.firstBelow(b.busy/2-l.load, now)
	if to >= i || b.load(to, now)+l.load >= b.busy/2 {
		l.light = false
	} else if !l.light {
		l.light, l.lightSince = true, now
	} else if now-l.lightSince >= gatherAfter {
		return Move{to, 1}
	}
	return Move{}
}

// Moved books the fraction of its work that a loop has given up, so that others do not choose the same target meanwhile.
func (b *Balancer) Moved(from int, now time.Duration, m Move) {
	load := b.load(from, now) * m.Fraction
	b.loops[from].load -= load
	b.loops[m.To].load, b.loops[m.To].at = b.load(m.To, now)+load, now
}
