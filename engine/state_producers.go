package engine

import (
	"millrace/engine/logstate"
	"millrace/engine/producers"
)

// These types are part of an Append, and of SubmitMarker.
type (
	Ticket  = producers.Ticket
	Marker  = producers.Marker
	Hanging = producers.Hanging
)

func openProducers(sh *Shard) logstate.State {
	sh.producers.Reset(sh.store.producers, producers.Home{
		Shard:           sh.id,
		Store:           sh.store.index,
		Transactions:    &sh.transactions,
		CheckpointBytes: &sh.checkpoint.bytes,
	})
	return &sh.producers
}

// checkProducerLocked returns the earlier batch of which a is a duplicate, if any, or the reason to refuse a. A Refusable append of an
// unknown producer must fit the memory budget, and a.Crowds reports whether that is filling up. With RetriesInOrder, it must also not
// overtake the producer's earlier batches.
func (sh *Shard) checkProducerLocked(a *Append, e Encoder) (*producers.Batch, error) {
	if m, ok := e.(*Marker); ok {
		return sh.producers.CheckMarker(m, sh.leadershipLocked())
	}

	h := &a.Header
	if sh.producers.InTransaction(h) {
		if err := sh.producers.CheckTransaction(h, a.Ticket, sh.leadershipLocked()); err != nil {
			return nil, err
		}
	}
	if h.BaseSequence < 0 {
		return nil, nil
	}

	repeated, known, err := sh.producers.CheckSequence(h)
	if err != nil || !a.Refusable {
		return repeated, err
	}
	if !known {
		a.Crowds, err = sh.producers.Admit(h)
	}

	// A producer that is known only by a marker begins a transaction, so it has a ticket.
	first := !known || (a.Ticket != nil && !sh.producers.HasBatches(h.ProducerID))
	if first && a.RetriesInOrder && err == nil { //rule: no batch overtakes the first; off: false
		err = sh.store.producers.FirstBatches.Check(sh.id, h, sh.retryWindowFrom.Load(), sh.store.nowMillis())
	}
	return repeated, err
}

// NoteRefusal tells the shard that a producer will send a batch again, so that the batches behind it do not become that producer's
// first. It is for every refusal but ErrUnknownProducer, whether or not it came from Submit. It may be called on event loops.
func (sh *Shard) NoteRefusal(producerID int64, sequence int32) {
	sh = sh.Current()
	if !sh.Occupied() {
		sh.mu.Lock()
		defer sh.mu.Unlock()
		if sh.producers.HasBatches(producerID) { // Its sequence keeps the order.
			return
		}
	}
	sh.store.producers.FirstBatches.NoteRefusal(sh.id, producerID, sequence, sh.store.nowMillis()) //rule: a refused producer is remembered
}

// openRetryWindow records that any producer may have refused batches to send again; see producers.FirstBatches.
func (sh *Shard) openRetryWindow() { sh.retryWindowFrom.Store(sh.store.nowMillis()) }

// leadershipLocked returns what the checks of transactional batches and markers need to know of the log.
func (sh *Shard) leadershipLocked() producers.Leadership {
	lead := producers.Leadership{Epoch: sh.leaderEpoch.Load(), EpochStart: sh.epochStart.Load(), HighWatermark: sh.highWatermark.Load()}
	for _, u := range sh.replayMark.Spans() {
		lead.LastUnread = max(lead.LastUnread, u.Base)
	}
	return lead
}

// Ticket returns a ticket for the shard's current state.
func (sh *Shard) Ticket() Ticket {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return sh.producers.Ticket(sh.leaderEpoch.Load())
}

// CoordinatorEpoch returns the coordinator epoch of a producer's last marker, or -1. Call it after Ticket: each marker then either
// shows in the result or voids the ticket.
func (sh *Shard) CoordinatorEpoch(producerID int64) int32 {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return sh.producers.CoordinatorEpoch(producerID)
}

// SubmitMarker is Submit for a marker. It sets a's header, and a completes once the high watermark has passed it. A marker is
// appended even if no transaction is open, because it invalidates tickets. A repeated marker completes as a duplicate only if
// Raises or Retried is set. Besides Submit's errors it returns ErrCoordinatorFenced, and ErrOpenTransaction if the transaction
// in Hanging is no longer hanging, or if another is open than the one that Started names.
func (sh *Shard) SubmitMarker(a *Append, m *Marker) error {
	a.RequireHighWatermark = true
	a.Header = m.Header()
	return sh.Submit(a, m)
}

// Producers lists the producers that the shard tracks, least recently active first.
func (sh *Shard) Producers() []producers.Description {
	sh = sh.lockCurrent()
	defer sh.mu.Unlock()
	return sh.producers.Describe()
}

// ProducersBelow encodes the producer state needed by a log that begins at offset: each producer's last batches below it, as
// far as the shard still has them. If there are too many producers, it keeps the most recently active.
func (sh *Shard) ProducersBelow(offset int64) (encoded []byte) {
	sh = sh.lockCurrent()
	defer sh.mu.Unlock()
	return sh.producers.EncodeBelow(offset)
}

// countProducersIn moves the shard's producer states to the budget b, or with nil to none.
func (sh *Shard) countProducersIn(b *producers.Budget) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	sh.producers.SetBudget(b)
}

// producerVisitStep limits how many producers are visited per lock acquisition, since appends wait for the lock.
const producerVisitStep = 256

// visitProducers calls visit, under the shard's lock, for each producer that has batches. Appends continue during the scan, so
// a producer may be visited more than once.
func (sh *Shard) visitProducers(visit func(producers.Recent)) {
	var at producers.Cursor
	for done := false; !done; {
		sh.mu.Lock()
		done = sh.producers.Scan(&at, producerVisitStep, visit)
		sh.mu.Unlock()
	}
}
