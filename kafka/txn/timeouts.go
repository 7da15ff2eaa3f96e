package txn

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

const (
	tickInterval = 50 * time.Millisecond
	// replyWait is how long the response to EndTxn waits for the markers, so that committed records are readable as soon as it
	// arrives.
	replyWait = 100 * time.Millisecond
	// markerWait is how long other requests wait for the markers.
	markerWait = 5 * time.Second
	// completionDelay is how long recording a completion is deferred, in the hope that the ID's next change records it for
	// free.
	completionDelay = time.Second
)

// awaitMarkers repeats a request when the markers of e are written.
func (c *Coordinator) awaitMarkers(e *entry, done func(Result), again func()) {
	e.waiting = append(e.waiting, waiter{
		until:  c.now.Monotonic + markerWait,
		resume: again,
		giveUp: func(code int16) { done(Result{Code: code}) },
	})
}

// Deadline returns the monotonic time at which Tick may have something to do.
func (c *Coordinator) Deadline() (at time.Duration, ok bool) {
	if c.loading() {
		return c.unloaded.due, true
	}
	if len(c.active) > 0 {
		return c.ticked + tickInterval, true
	}
	return c.ticked + 10*tickInterval, len(c.ids) > 0
}

// Tick aborts transactions that have timed out, ends waits, records completions and forgets ids that have expired or do not fit. A
// new coordinator also loads its stored ids here, a slice at a time. All else happens at most once per tickInterval.
func (c *Coordinator) Tick(now Now) {
	c.now = now
	if c.loading() && now.Monotonic >= c.unloaded.due {
		c.loadSlice()
	}

	if now.Monotonic < c.ticked+tickInterval {
		return
	}
	c.ticked = now.Monotonic
	for e := range c.active {
		c.checkDeadlines(e)
	}

	if c.loading() {
		return // A deleted id would be loaded again.
	}
	expired := func(e *entry) bool { return now.Earliest()-e.Updated >= c.o.Expiration.Milliseconds() }
	c.forget(nil, expired, func(*entry) {})
	c.makeRoom(0, 0, wholeBudgetPercent, nil) // The last coordinator may have had a larger budget.
}

// checkDeadlines does what is due for an active entry, and removes it from the active ones once nothing can become due.
func (c *Coordinator) checkDeadlines(e *entry) {
	now := c.now.Monotonic
	switch {
	case e.Phase.Decided():
		// The markers are retried without a deadline. Only the requests that wait for them time out.
		e.waiting = slices.DeleteFunc(e.waiting, func(w waiter) bool {
			late := now >= w.until
			if late {
				w.giveUp(kerr.ConcurrentTransactions.Code)
			}
			return late
		})

	case e.unsaved:
		if now >= e.deadline { // No other change has recorded the completion.
			c.emit(&Change{Record: e.Record})
		}

	case e.Phase == Ongoing:
		if now >= e.deadline {
			c.ends.Timeout++
			// The producer is fenced, but may continue after an Init or an abort.
			c.forceAbort(e, e.Producer, "it exceeded the producer's transaction.timeout.ms")
		}

	default:
		delete(c.active, e)
	}
}
