package netio

import (
	"sync"
	"time"

	"millrace/netio/balance"
)

const (
	// eventCost is about what the poller spends on an event, which the loop cannot time.
	eventCost = time.Microsecond
	// frameWork is the fixed cost of a request, as the number of bytes that cost as much. It weighs connections against each other.
	frameWork = 8 << 10
)

// balancer places and moves the connections of a server with Options.ByLoad.
type balancer struct {
	began time.Time

	mu    sync.Mutex
	rules *balance.Balancer
}

func newBalancer(o *Options) *balancer {
	if !o.ByLoad || o.Loops == 1 {
		return nil
	}
	return &balancer{began: time.Now(), rules: balance.New(o.Loops, o.Thresholds.LoopBusy)}
}

func (b *balancer) now() time.Duration { return time.Since(b.began) }

func (b *balancer) place() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.rules.Place(b.now())
}

// meter sums the time that a loop has worked in the current period.
type meter struct{ since, worked time.Duration }

// account counts an event that began at a time, and rebalances at the end of a period.
func (l *Loop) account(began time.Duration) {
	b, m := l.server.balancer, &l.meter
	now := b.now()
	m.worked += now - began + eventCost
	if elapsed := now - m.since; elapsed >= balance.Period {
		l.rebalance(now, elapsed)
		*m = meter{since: now}
		l.settle()
		l.runDeferred()
	}
}

// rebalance reports the loop's load, and sends away as many of the connections that were active in the period as it is asked to.
func (l *Loop) rebalance(now, elapsed time.Duration) {
	b, total := l.server.balancer, 0.0
	l.idle.eachYounger(l.now(), elapsed, func(c *Conn) { total += float64(c.work) })
	b.mu.Lock()
	defer b.mu.Unlock()
	move := b.rules.Report(l.index, now, min(float64(l.meter.worked)/float64(elapsed), 1))
	moved := 0.0
	l.idle.eachYounger(l.now(), elapsed, func(c *Conn) {
		// A connection goes if that brings the moved work nearer to the share, but the last one would only move the load.
		work := float64(c.work)
		fits := work > 0 && moved+work/2 < move.Share*total && moved+work < total
		if (fits || move.Gathers()) && c.sendTo(l.server.loops[move.To], !move.Gathers()) {
			moved += work
		}
		c.work = 0
	})
	if moved > 0 {
		b.rules.Moved(l.index, now, balance.Move{To: move.To, Share: moved / total})
	}
}
