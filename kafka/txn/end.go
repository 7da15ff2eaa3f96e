package txn

import (
	"github.com/twmb/franz-go/pkg/kerr"
)

// End is a request to commit or abort.
type End struct {
	ID       string
	Producer Producer
	Commit   bool
	Raises   bool  // the epoch is bumped (KIP-890)
	SpareID  int64 // A producer ID that is not in use; needed once the epoch reaches EpochMax.
}

// End commits or aborts an open transaction, or recognises a retry of such a request.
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
	own := q.Producer == e.Producer && e.Producer.Epoch <= EpochMax
	repeats := own && !q.Raises || q.Raises && q.Producer == e.Previous && (e.Phase == CompleteCommit || e.Phase == CompleteAbort)
	next, r := e.Record, Result{Producer: e.Producer}
	switch {
	case own && e.Phase == Ongoing:
		c.decideAndReply(e, q, done)
		return
	case repeats && e.Phase == completion(q.Commit):
		if q.Raises && e.Producer.Epoch > EpochMax { // it timed out in its last epoch
			next.Producer = bump(e.Producer, q.SpareID)
			r = Result{Producer: c.emit(&Change{Record: next}).Producer, Logged: true}
		}
	case own && q.Raises && !q.Commit: // The client cannot know whether a lost request has opened a transaction.
		next.Producer, next.Previous, next.Phase, next.Forced = bump(e.Producer, q.SpareID), e.Producer, CompleteAbort, false
		r = Result{Producer: c.emit(&Change{Record: next}).Producer, Logged: true}
	case own, repeats && !e.Forced:
		r.Code = kerr.InvalidTxnState.Code
	// This includes a commit that lost the race with a timeout. Clients recover from PRODUCER_FENCED, but not from
	// INVALID_TXN_STATE.
	default:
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

func (c *Coordinator) decideAndReply(e *entry, q End, done func(Result)) {
	next := e.Record
	next.Phase, next.Marker, next.Committed, next.Raises = PrepareAbort, e.Producer, q.Commit, q.Raises
	if q.Commit {
		next.Phase = PrepareCommit
		c.ends.Commit++
	} else {
		c.ends.Abort++
	}
	if q.Raises {
		next.Marker.Epoch++
		next.Producer, next.Previous = bump(e.Producer, q.SpareID), e.Producer
	}
	succeed := func() { done(Result{Producer: next.Producer, Logged: true}) }
	c.decide(next, func() {
		e.waiting = append(e.waiting, waiter{c.now.Monotonic + replyWait, succeed, func(int16) { succeed() }})
	}, func() { done(Result{Code: kerr.NotCoordinator.Code}) })
}

// force aborts an ongoing transaction and fences its producer. Only heir may continue, with an Init or an abort.
func (c *Coordinator) force(e *entry, heir Producer, reason string) {
	c.o.Forced(e.ID, reason)
	next := e.Record
	next.Producer.Epoch++
	next.Phase, next.Previous, next.Forced = PrepareAbort, heir, true
	next.Marker, next.Committed, next.Raises = next.Producer, false, true
	c.decide(next, func() {}, func() {})
}

// decide records a decision, and writes the markers once it is applied.
func (c *Coordinator) decide(next Record, applied, lost func()) {
	e := c.emit(&Change{Record: next})
	c.log.Settle(func() { //rule: markers follow the decision; off: { applied(); c.writeMarkers(e) }
		applied()
		c.writeMarkers(e)
	}, lost)
}

func (c *Coordinator) writeMarkers(e *entry) {
	m := Markers{Producer: e.Marker, Commit: e.Phase == PrepareCommit, Raises: e.Raises, Partitions: e.Whole().Partitions, Started: e.Started}
	e.cancel = c.o.WriteMarkers(m, func(now Now) {
		c.now = now
		if e.cancel != nil { // A nil cancel means that the coordinator was closed.
			c.complete(e, m.Commit)
		}
	})
}

func (c *Coordinator) complete(e *entry, commit bool) {
	next, waiting := e.Record, e.waiting
	next.Phase = completion(commit)
	c.apply(&Change{Record: next})
	e.unsaved, e.deadline, e.cancel, e.waiting = true, c.now.Monotonic+completionDelay, nil, nil
	for _, w := range waiting {
		w.resume()
	}
}
