package txn

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/engine/model"
)

// Enrolment is a request to add partitions and groups to a producer's transaction, opening it if necessary.
type Enrolment struct {
	ID         string
	Producer   Producer
	Partitions []model.ShardID
	Groups     []string
	// VerifyOnly adds nothing. Unless all are part of the transaction already, the code is TRANSACTION_ABORTABLE.
	VerifyOnly bool
	// MemoryFrom lets a verification succeed from memory, without a quorum, if the coordinator's term is at least this. A deposed
	// coordinator is wrong only about a transaction that its successor has ended. That does no harm before the marker arrives, and
	// afterwards the partition knows the successor's term. Zero always asks the quorum.
	MemoryFrom uint64
}

// Enrol answers once the enrolment is applied. accepted, if not nil, is called as soon as the enrolment is accepted. Changes
// that it emits are applied before the answer, and before any commit or abort. If the markers of the last transaction are still
// being written, a request that adds participants waits for them and is then repeated.
func (c *Coordinator) Enrol(now Now, q Enrolment, accepted func(), done func(Result)) {
	c.now = now
	e := c.find(q.ID)
	if code := e.identify(q.Producer); code != 0 {
		c.reply(done, Result{Code: code})
		return
	}
	// The epoch above EpochMax is reserved for the marker that fences a producer.
	if q.Producer != e.Producer || e.Producer.Epoch > EpochMax {
		c.reply(done, Result{Code: kerr.ProducerFenced.Code})
		return
	}
	if e.Phase.Decided() && !q.VerifyOnly {
		c.awaitMarkers(e, done, func() { c.Enrol(c.now, q, accepted, done) })
		return
	}

	open := e.Phase == Ongoing
	change := &Change{
		Record:     e.Record,
		Partitions: absent(q.Partitions, e.partitions, open),
		Groups:     absent(q.Groups, e.groups, open),
	}

	var r Result
	switch {
	case len(change.Partitions)+len(change.Groups) == 0:
	// All are part of the transaction already.
	case q.VerifyOnly:
		r = Result{Code: kerr.TransactionAbortable.Code, Missing: change.Partitions}
	case len(e.partitions)+len(change.Partitions) > partitionsMax || len(e.groups)+len(change.Groups) > groupsMax:
		r.Code = kerr.TransactionAbortable.Code
	default:
		// The request adds no id. admit may evict idle ids other than e to make room.
		admitted := c.admit(0, change.participantBytes(), wholeBudgetPercent, e)
		if admitted {
			c.addParticipants(e, change)
			r.Logged = true
		} else {
			r.Code = kerr.CoordinatorNotAvailable.Code
		}
	}
	if q.VerifyOnly && open {
		r.Started = e.Started
	}
	if r.Code == 0 && accepted != nil {
		accepted()
	}

	if r.Code == 0 && q.VerifyOnly && q.MemoryFrom > 0 {
		r.Verified = c.o.Term() >= q.MemoryFrom //rule: a later marker makes a verification ask the quorum; off: true
	}
	if r.Verified && accepted == nil && c.log.Applied(e.changed) {
		done(r) // The result depends on this id alone, so it need not wait for the changes of others.
		return
	}
	c.reply(done, r)
}

// addParticipants emits a change that adds participants, and opens a transaction for them if there is none.
func (c *Coordinator) addParticipants(e *entry, change *Change) {
	if e.Phase != Ongoing {
		change.Phase = Ongoing
		change.Started = e.nextStarted(c.now.Unix)
		change.Forced = false
		e.deadline = c.now.Monotonic + time.Duration(e.Timeout)*time.Millisecond
	}
	c.emit(change)
}

// startedLeadMax is how far a start time may be ahead of the clock. It keeps a clock that was once wrong from dating all of a
// producer's later transactions.
const startedLeadMax = time.Minute

// nextStarted returns the start time of a transaction that opens now. Nothing else tells apart the transactions of one epoch, so
// it rises even if the clock does not.
func (e *entry) nextStarted(now int64) int64 {
	if e.decidedFor(e.Producer) && e.Started-now < startedLeadMax.Milliseconds() {
		return max(now, e.Started+1)
	}
	return now
}

// identify returns an error code unless p has the current or previous producer ID of the transactional ID. e may be nil.
func (e *entry) identify(p Producer) int16 {
	if e == nil {
		return kerr.InvalidProducerIDMapping.Code
	}

	current := p.ID == e.Producer.ID
	previous := p.ID >= 0 && p.ID == e.Previous.ID
	if !current && !previous {
		return kerr.InvalidProducerIDMapping.Code
	}
	return 0
}

// absent returns the distinct keys that are not in set. If valid is false, the set is treated as empty.
func absent[K comparable](keys []K, set map[K]struct{}, valid bool) []K {
	seen := map[K]bool{}
	return slices.DeleteFunc(slices.Clone(keys), func(key K) bool {
		_, inSet := set[key]
		duplicate := seen[key]
		seen[key] = true
		return (valid && inSet) || duplicate
	})
}
