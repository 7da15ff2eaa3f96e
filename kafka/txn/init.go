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

// Init aborts an open transaction, waits for its markers, and bumps the epoch. A retry does not bump it again.
func (c *Coordinator) Init(now Now, q Init, done func(Result)) {
	c.now = now
	e, named := c.find(q.ID), q.Producer != nobody
	next := Record{ID: q.ID, Producer: Producer{q.SpareID, 0}, Previous: nobody, Marker: nobody, Timeout: q.Timeout, Started: -1}
	crowds := e == nil && c.crowded()
	switch {
	case q.Timeout <= 0 || time.Duration(q.Timeout)*time.Millisecond > c.o.TimeoutMax:
		done(Result{Code: kerr.InvalidTransactionTimeout.Code})
		return
	case e == nil:
		if !c.admit(1, (&State{Record: next}).Bytes(), newIDsPercent, nil) {
			done(Result{Code: kerr.CoordinatorNotAvailable.Code, Crowds: true})
			return
		}
	case named && q.Producer != e.Producer && (q.Producer != e.Previous || e.Phase == Ongoing):
		c.reply(done, Result{Code: kerr.ProducerFenced.Code})
		return
	case e.Phase == Ongoing:
		c.ends.Fenced++
		c.force(e, q.Producer, "a new producer or an operator took over this transactional id")
		fallthrough
	case e.Phase.Decided():
		c.awaitMarkers(e, done, func() { c.Init(c.now, q, done) })
		return
	case named && q.Producer == e.Previous && e.Producer.Epoch <= EpochMax:
		next.Producer, next.Previous = e.Producer, e.Previous
	default:
		next.Producer, next.Previous = bump(e.Producer, q.SpareID), q.Producer
	}
	if e != nil {
		next.ID = e.ID                                                             // The request's string would be a further copy.
		next.Marker, next.Committed, next.Raises = e.Marker, e.Committed, e.Raises // Judge needs the last decision.
	}
	c.emit(&Change{Record: next})
	c.reply(done, Result{Producer: next.Producer, Logged: true, Crowds: crowds})
}

// bump returns the producer's next epoch, or the spare id once the epochs are used up.
func bump(p Producer, spareID int64) Producer {
	if p.Epoch >= EpochMax {
		return Producer{spareID, 0}
	}
	return Producer{p.ID, p.Epoch + 1}
}
