package txn

import (
	"github.com/twmb/franz-go/pkg/kerr"
)

// End is a request to commit or abort.
type End struct {
	ID       string
	Producer Producer
	Commit   bool
	Raises   bool  // Whether ending the transaction bumps the epoch (KIP-890).
	SpareID  int64 // A producer ID that is not in use; needed once the epoch reaches EpochMax.
}

// End commits or aborts an open transaction, or recognises a retry of such a request. If an earlier decision still lacks markers,
// the request waits for them and is then repeated.
func (c *Coordinator) End(now Now, q End, done func(Result)) {
	c.now = now
	e := c.find(q.ID)
	if code := e.identify(q.Producer); code != 0 {
		c.reply(done, Result{Code: code})
		return
	}
	if e.Phase.Decided() {
		c.awaitMarkers(e, done, func() { c.End(c.now, q, done) })
		return
	}

	// The epoch above EpochMax is reserved for the marker that fences a producer.
	current := q.Producer == e.Producer && e.Producer.Epoch <= EpochMax
	if current && e.Phase == Ongoing {
		c.decideAndReply(e, q, done)
		return
	}

	// The producer has no open transaction. If the request is a retry, it carries the epoch from before its first attempt.
	mayBeRetry := current
	if q.Raises {
		completed := e.Phase == CompleteCommit || e.Phase == CompleteAbort
		mayBeRetry = completed && q.Producer == e.Previous
	}

	next := e.Record
	r := Result{Producer: e.Producer}
	switch {
	case mayBeRetry && e.Phase == completion(q.Commit):
		// The transaction has ended as requested. If it timed out in its last epoch, the producer still needs a new ID.
		if q.Raises && e.Producer.Epoch > EpochMax {
			next.Producer = bump(e.Producer, q.SpareID)
			c.emit(&Change{Record: next})
			r = Result{Producer: next.Producer, Logged: true}
		}

	case current && q.Raises && !q.Commit:
		// An abort of nothing succeeds: the client cannot know whether a lost request has opened a transaction.
		next.Producer = bump(e.Producer, q.SpareID)
		next.Previous = e.Producer
		next.Phase = CompleteAbort
		next.Forced = false
		c.emit(&Change{Record: next})
		r = Result{Producer: next.Producer, Logged: true}

	case current || (mayBeRetry && !e.Forced):
		// There is nothing to end, or the producer itself has ended the transaction the other way.
		r.Code = kerr.InvalidTxnState.Code

	default:
		// This includes a commit that lost the race with a timeout. Clients recover from PRODUCER_FENCED, but not from
		// INVALID_TXN_STATE.
		r.Code = kerr.ProducerFenced.Code
	}
	c.reply(done, r)
}

func completion(commit bool) Phase {
	if commit {
		return CompleteCommit
	}
	return CompleteAbort
}

// decideAndReply ends an ongoing transaction at its producer's request. The request has succeeded once the decision is applied, but
// the response waits up to replyWait for the markers.
func (c *Coordinator) decideAndReply(e *entry, q End, done func(Result)) {
	next := e.Record
	next.Marker = e.Producer
	next.Committed = q.Commit
	next.Raises = q.Raises
	if q.Commit {
		next.Phase = PrepareCommit
		c.ends.Commit++
	} else {
		next.Phase = PrepareAbort
		c.ends.Abort++
	}
	// Previous lets End recognise a retry, which still carries the old epoch.
	if q.Raises {
		next.Marker.Epoch++
		next.Producer = bump(e.Producer, q.SpareID)
		next.Previous = e.Producer
	}

	succeed := func() { done(Result{Producer: next.Producer, Logged: true}) }
	applied := func() {
		e.waiting = append(e.waiting, waiter{
			until:  c.now.Monotonic + replyWait,
			resume: succeed,
			giveUp: func(int16) { succeed() },
		})
	}
	lost := func() { done(Result{Code: kerr.NotCoordinator.Code}) }
	c.decide(next, applied, lost)
}

// forceAbort aborts an ongoing transaction and fences its producer. Only heir may continue, with an Init or an abort.
func (c *Coordinator) forceAbort(e *entry, heir Producer, reason string) {
	c.o.Forced(e.ID, reason)

	next := e.Record
	next.Producer.Epoch++
	next.Previous = heir
	next.Phase = PrepareAbort
	next.Forced = true
	next.Marker = next.Producer
	next.Committed = false
	next.Raises = true
	c.decide(next, func() {}, func() {})
}

// decide records a decision, and writes the markers once it is applied.
func (c *Coordinator) decide(next Record, applied, lost func()) {
	e := c.emit(&Change{Record: next})
	proceed := func() {
		applied()
		c.writeMarkers(e)
	}
	c.log.WhenApplied(proceed, lost) //rule: markers follow the decision; off: { proceed() }
}

// writeMarkers starts writing the markers of a decided transaction, and completes it once all are written. It does not block.
func (c *Coordinator) writeMarkers(e *entry) {
	m := Markers{
		Producer:   e.Marker,
		Commit:     e.Phase == PrepareCommit,
		Raises:     e.Raises,
		Partitions: e.Whole().Partitions,
		Started:    e.Started,
	}
	e.cancel = c.o.WriteMarkers(m, func(now Now) {
		c.now = now
		if e.cancel != nil { // A nil cancel means that the coordinator was closed.
			c.complete(e, m.Commit)
		}
	})
}

// complete ends a transaction in memory, and resumes the requests that have waited for its markers. The store need not know at once:
// a new coordinator would only write the markers again. checkDeadlines records the completion after completionDelay, unless another
// change of the id comes first.
func (c *Coordinator) complete(e *entry, commit bool) {
	next := e.Record
	next.Phase = completion(commit)
	c.apply(&Change{Record: next})
	e.unsaved = true
	e.deadline = c.now.Monotonic + completionDelay
	e.cancel = nil

	waiting := e.waiting
	e.waiting = nil // A resumed request may wait again.
	for _, w := range waiting {
		w.resume()
	}
}
