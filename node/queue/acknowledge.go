package queue

import (
	"errors"
	"time"
)

// backoffMax caps the exponential growth of Rules.Backoff, unless Rules.Backoff itself is longer.
const backoffMax = time.Hour

// Verdict is the type of a consumer's acknowledgement. The values are those of Kafka's protocol.
type Verdict int8

// The verdicts.
const (
	Gap     Verdict = iota // there was no record
	Accept                 // done
	Release                // to be delivered again
	Reject                 // never to be delivered again
	Renew                  // still being worked on
)

// Ack acknowledges a range of offsets with one verdict.
type Ack struct {
	Range
	Verdict Verdict
}

// The errors of Acknowledge.
var (
	ErrNeverAcquired = errors.New("the offsets were never acquired")
	ErrNotHeld       = errors.New("the member does not hold the records: their lock has expired, or they were acknowledged already")
	ErrRenewDisabled = errors.New("the group does not allow renewing locks: set share.renew.acknowledge.enable=true")
)

// Acknowledge applies acks, which must be ascending and disjoint. It applies all of them, or none if it returns an error.
// Offsets below the start offset are ignored.
func (w *Window) Acknowledge(owner string, acks []Ack, now time.Duration) error {
	if err := w.check(owner, acks); err != nil {
		return err
	}
	w.rewrite(len(acks), func(i int) Range { return acks[i].Range }, func(i int, piece *run) {
		if piece.state != acquired {
			return
		}
		verdict := acks[i].Verdict
		w.Tally.Acknowledged[verdict] += piece.Len()
		switch verdict {
		case Gap, Accept:
			piece.status = status{state: finished}
		case Release:
			w.release(piece)
			if piece.state == available && w.Rules.Backoff > 0 {
				piece.deadline = now + w.backoff(piece.deliveries)
			}
		case Reject:
			w.archive(piece, rejected)
		case Renew:
			piece.deadline = now + w.Rules.LockDuration
		}
	})
	return nil
}

func (w *Window) check(owner string, acks []Ack) error {
	for _, a := range acks {
		if a.Next > w.End() {
			return ErrNeverAcquired
		}
		if a.Verdict == Renew && !w.Rules.Renew {
			return ErrRenewDisabled
		}
		runs := w.runs[w.indexOf(a.First):]
		for i := 0; i < len(runs) && runs[i].First < a.Next; i++ {
			if r := &runs[i]; (r.state != acquired || r.owner != owner) && //rule: only the holder of a record may acknowledge it; off: false
				(r.state != finished || a.Verdict != Gap) {
				return ErrNotHeld
			}
		}
	}
	return nil
}

func (w *Window) backoff(deliveries int16) time.Duration {
	pause := w.Rules.Backoff
	for ; deliveries > 1 && pause < backoffMax; deliveries-- {
		pause = min(2*pause, backoffMax)
	}
	return pause
}

// SetRules changes the rules. If the backoff has become shorter, waiting records wait at most the new backoff from now.
func (w *Window) SetRules(rules Rules, now time.Duration) {
	shorter := rules.Backoff < w.Rules.Backoff
	w.Rules = rules
	if shorter {
		w.rewriteBelow(w.End(), func(piece *run) {
			if piece.state == available {
				piece.deadline = min(piece.deadline, now+w.backoff(piece.deliveries))
			}
		})
	}
}

// release ends a delivery that did not succeed.
func (w *Window) release(piece *run) {
	if piece.deliveries < w.Rules.DeliveriesMax {
		piece.status = status{deliveries: piece.deliveries}
		return
	}
	w.Tally.Exhausted += piece.Len()
	w.archive(piece, exhausted)
}

// abandon ends a delivery that was never acknowledged.
func (w *Window) abandon(piece *run) {
	if w.Unreachable {
		piece.status = status{deliveries: piece.deliveries - 1}
		return
	}
	w.abandoned = max(w.abandoned, piece.Next)
	w.release(piece)
}

func (w *Window) archive(piece *run, cause state) {
	if w.Rules.DeadLetters {
		piece.status = status{state: cause, deliveries: piece.deliveries}
	} else {
		piece.status = status{state: finished}
	}
}

// Expire expires the locks and backoffs that are due, and reports whether there were any.
func (w *Window) Expire(now time.Duration) bool {
	if now < w.deadline {
		return false
	}
	w.rewriteBelow(w.End(), func(piece *run) {
		switch {
		case piece.deadline == 0 || now < piece.deadline:
		case piece.state == acquired:
			w.Tally.TimedOut += piece.Len()
			w.abandon(piece)
		default:
			piece.deadline = 0
		}
	})
	return true
}

// ReleaseOwner releases all records that a consumer has locked, and reports whether there were any.
func (w *Window) ReleaseOwner(owner string) bool {
	locked := w.counts.Locked
	if locked == 0 {
		return false
	}
	w.rewriteBelow(w.End(), func(piece *run) {
		if piece.state == acquired && piece.owner == owner {
			w.abandon(piece)
		}
	})
	return w.counts.Locked < locked
}

// Letter is a range of records that are waiting to be written to the dead letter topic.
type Letter struct {
	Range
	Deliveries int16
	Rejected   bool // false if they reached the delivery limit instead
}

// Letters returns the lowest offsets that are waiting to be written to the dead letter topic, up to most of them.
func (w *Window) Letters(most int64) (letters []Letter) {
	for _, r := range w.runs {
		if most == 0 {
			break
		}
		if r.archiving() {
			r.Next = min(r.Next, r.First+most)
			letters, most = append(letters, Letter{r.Range, r.deliveries, r.state == rejected}), most-r.Len()
		}
	}
	return letters
}

// Archived marks offsets as finished once their dead letters have been written.
func (w *Window) Archived(sent []Letter) {
	w.rewrite(len(sent), func(i int) Range { return sent[i].Range }, func(_ int, piece *run) {
		if piece.archiving() {
			piece.status = status{state: finished}
		}
	})
}
