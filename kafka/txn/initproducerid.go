package txn

import (
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// EpochMax is the highest epoch that a producer gets. The one above is reserved for the marker that fences it.
const EpochMax = math.MaxInt16 - 1

// Init is a request for a producer id and a new epoch.
type Init struct {
	ID       string
	Producer Producer // The client's current producer; with ID -1, the request fences the current holder.
	Timeout  int32    // milliseconds
	SpareID  int64    // A producer ID that is not in use.
}

// Init aborts an open transaction, waits for its markers, and bumps the epoch. A retry does not bump it again. It creates an
// unknown id, and answers PRODUCER_FENCED if the request names an outdated producer.
func (c *Coordinator) Init(now Now, q Init, done func(Result)) {
	c.now = now
	e := c.find(q.ID)
	if q.Timeout <= 0 || time.Duration(q.Timeout)*time.Millisecond > c.o.TimeoutMax {
		done(Result{Code: kerr.InvalidTransactionTimeout.Code})
		return
	}
	if e == nil {
		c.initNewID(q, done)
		return
	}

	// A client may have missed the last bump, unless a transaction is open under the new epoch.
	named := q.Producer != nobody
	missedBump := named && q.Producer == e.Previous && e.Phase != Ongoing
	if named && q.Producer != e.Producer && !missedBump {
		c.reply(done, Result{Code: kerr.ProducerFenced.Code})
		return
	}

	if e.Phase.unfinished() {
		if e.Phase == Ongoing {
			c.ends.Fenced++
			c.forceAbort(e, q.Producer, "a new producer or an operator took over this transactional id")
		}
		c.awaitMarkers(e, done, func() { c.Init(c.now, q, done) })
		return
	}

	next := Record{
		ID:      e.ID, // The request's string would be a further copy.
		Timeout: q.Timeout,
		Started: -1,

		// Judge needs the last decision.
		Marker:    e.Marker,
		Committed: e.Committed,
		Raises:    e.Raises,
	}
	if missedBump && e.Producer.Epoch <= EpochMax {
		next.Producer = e.Producer
		next.Previous = e.Previous
	} else {
		next.Producer = bump(e.Producer, q.SpareID)
		next.Previous = q.Producer
	}
	c.emit(&Change{Record: next})
	c.reply(done, Result{Producer: next.Producer, Logged: true})
}

// initNewID creates a transactional id, if the budget has room for it. It may evict idle ids for that. Without room the answer is
// COORDINATOR_NOT_AVAILABLE, which clients retry.
func (c *Coordinator) initNewID(q Init, done func(Result)) {
	record := Record{
		ID:       q.ID,
		Producer: Producer{ID: q.SpareID, Epoch: 0},
		Previous: nobody,
		Marker:   nobody,
		Timeout:  q.Timeout,
		Started:  -1,
	}
	state := State{Record: record}

	crowds := c.crowded()
	admitted := c.admit(1, state.Bytes(), newIDsPercent, nil)
	if !admitted {
		done(Result{Code: kerr.CoordinatorNotAvailable.Code, Crowds: true})
		return
	}

	c.emit(&Change{Record: record})
	c.reply(done, Result{Producer: record.Producer, Logged: true, Crowds: crowds})
}

// bump returns the producer's next epoch, or the spare id once the epochs are used up.
func bump(p Producer, spareID int64) Producer {
	if p.Epoch >= EpochMax {
		return Producer{ID: spareID, Epoch: 0}
	}
	return Producer{ID: p.ID, Epoch: p.Epoch + 1}
}
