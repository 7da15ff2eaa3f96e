package netio

import (
	"sync"
	"time"

	"millrace/netio/balance"
)

// Each loop measures the time that it works, in periods of balance.Period. That feeds its metrics and, with Options.ByLoad, the
// balancer, which tells it what fraction of its work to move elsewhere (move.go). A connection's work is counted in bytes.
// Loop.idle holds the connections in the order of their last request or reply, so the active ones are at its younger end.

const (
	// eventCost is about what the poller spends on an event, which the loop cannot time.
	eventCost = time.Microsecond
	// frameWork is the fixed cost of a request, as the number of bytes that cost as much. It weighs connections against each other.
	frameWork = 8 << 10

	// Two readings of the clock are nearly 1 % of a small request. So after a period with manyEvents whose mean was below shortEvent, a
	// loop times one event in eventStride, unless it balances by its load. The stride is a prime, since events come in short cycles.
	manyEvents  = 200
	shortEvent  = 100 * time.Microsecond
	eventStride = 7
)

// balancer places and moves the connections of a server with Options.ByLoad.
type balancer struct {
	mu    sync.Mutex
	rules *balance.Balancer
}

func newBalancer(o *Options) *balancer {
	if !o.ByLoad || o.Loops == 1 {
		return nil
	}
	return &balancer{rules: balance.New(o.Loops, o.Thresholds.LoopBusy)}
}

// uptime is the clock of the meters and the balancer.
func (s *Server) uptime() time.Duration { return time.Since(s.began) }

func (b *balancer) place(now time.Duration) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.rules.Place(now)
}

// meter sums the time that a loop has worked in the current period.
type meter struct {
	since, worked time.Duration
	events        int
	skips         int // How many events go untimed after each timed one, which stands for them.
	untimed       int // Those of them that are yet to come.
}

// add counts a timed event.
func (m *meter) add(took time.Duration) {
	weight := 1 + m.skips
	m.events += weight
	m.worked += time.Duration(weight) * (took + eventCost)
	m.untimed = m.skips
}

// next returns the meter of the period that begins now. After a period of many short events, it times only a sample of them, if
// maySample allows that.
func (m *meter) next(now time.Duration, maySample bool) meter {
	if maySample && m.events >= manyEvents && m.worked < time.Duration(m.events)*shortEvent {
		return meter{since: now, skips: eventStride - 1}
	}
	return meter{since: now}
}

// Named is a Conn.State that knows whose connection it is.
type Named interface {
	// Name is called on the connection's loop.
	Name() (user, client string)
}

// account counts an event that began at the given uptime. At the end of a period it publishes the load and rebalances, and then
// serves the connections that are to move, since the event's own round is over.
func (l *Loop) account(began time.Duration) {
	m := &l.meter
	now := l.server.uptime()
	m.add(now - began)
	elapsed := now - m.since
	if elapsed < balance.Period {
		return
	}

	total := l.publishLoad(elapsed)
	if l.server.balancer != nil {
		l.rebalance(now, elapsed, total)
	}
	*m = m.next(now, l.server.balancer == nil)
	l.pumpDirty()
	l.runDeferred()
}

// publishLoad adds a period to the loop's metrics, and returns the work of all connections in it. After a period without traffic only
// Busy changes, so the other figures keep describing the last period with traffic. Busy grows by at most elapsed, since the time
// worked is an estimate.
func (l *Loop) publishLoad(elapsed time.Duration) (total float64) {
	var load LoopLoad
	var busiest *Conn
	var most float32
	l.idle.eachYounger(l.now(), elapsed, func(c *Conn) {
		load.Connections++
		total += float64(c.work)
		if c.work > most {
			busiest = c
			most = c.work
		}
		if l.server.balancer == nil { // Otherwise rebalance needs the work, and resets it.
			c.work = 0
		}
	})

	m := &l.server.metrics.Loops[l.index]
	m.mu.Lock()
	defer m.mu.Unlock()
	m.load.Busy += min(l.meter.worked, elapsed)
	if busiest == nil {
		return 0
	}

	load.Busy = m.load.Busy
	load.BusiestFraction = float64(most) / total
	if named, ok := busiest.State.(Named); ok {
		load.BusiestUser, load.BusiestClient = named.Name()
	}
	m.load = load
	return total
}

// rebalance reports the loop's load, and sends away as many of the connections that were active in the period as it is asked to.
// total is their work. A move that gathers empties a lightly loaded loop, so every connection goes, but none is made to drain. To
// drain is to stop reading until no request is outstanding, which delays the client.
func (l *Loop) rebalance(now, elapsed time.Duration, total float64) {
	b := l.server.balancer
	b.mu.Lock()
	defer b.mu.Unlock()
	move := b.rules.Report(l.index, now, min(float64(l.meter.worked)/float64(elapsed), 1))

	moved := 0.0
	l.idle.eachYounger(l.now(), elapsed, func(c *Conn) {
		// A connection goes if that brings the moved work nearer to the fraction, but the last one would only move the load.
		work := float64(c.work)
		fits := work > 0 && moved+work/2 < move.Fraction*total && moved+work < total
		if (fits || move.Gathers()) && c.sendTo(l.server.loops[move.To], !move.Gathers()) {
			moved += work
		}
		c.work = 0
	})

	// The balancer books the move at once, so that other loops do not choose the same target before it reports again.
	if moved > 0 {
		b.rules.Moved(l.index, now, balance.Move{To: move.To, Fraction: moved / total})
	}
}
