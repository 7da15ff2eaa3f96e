package engine

import (
	"fmt"

	"millrace/engine/model"
)

// Ticket lets an append open a transaction. It is drawn before the coordinator is asked whether the shard is part of the
// transaction, and is void once the producer has a later marker here. So a delayed batch cannot open a transaction that
// nobody will end.
type Ticket struct {
	// FromZero requires sequence 0 of a producer that the shard does not know, as clients of KIP-890 send it.
	FromZero bool

	shard       *Shard
	leaderEpoch int32
	markers     uint64
}

// Ticket draws a ticket.
func (sh *Shard) Ticket() Ticket {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return Ticket{shard: sh, leaderEpoch: sh.leaderEpoch.Load(), markers: sh.producers.markers}
}

// checkTransactionLocked decides whether a producer's batch fits its transaction.
func (sh *Shard) checkTransactionLocked(h *model.AppendHeader, ticket *Ticket) error {
	i, open := sh.transactions.find(h.ProducerID)
	transactional := h.Flags&model.FlagTransactional != 0
	if !open && !transactional || open && transactional && sh.transactions.open[i].epoch == h.ProducerEpoch {
		return nil
	}
	p := sh.producers.byID[h.ProducerID]
	switch {
	case h.ProducerEpoch < p.newestEpoch():
		return fencedProducer(h.ProducerID, h.ProducerEpoch, p.newestEpoch())
	case transactional && (ticket == nil || ticket.shard != sh || ticket.leaderEpoch != sh.leaderEpoch.Load() || ticket.markers < sh.producers.lastMarker(p)):
		return ErrNotEnrolled
	case open:
		return fmt.Errorf("%w: producer %d, from offset %d", ErrOpenTransaction, h.ProducerID, sh.transactions.open[i].first)
	case ticket.FromZero && h.BaseSequence != 0 && (p == nil || len(p.batches) == 0):
		return fmt.Errorf("%w: producer %d begins with sequence %d", ErrOutOfOrderSequence, h.ProducerID, h.BaseSequence)
	}
	return nil
}

// Marker ends a producer's transaction in a shard.
type Marker struct {
	model.Marker
	ProducerID    int64
	ProducerEpoch int16
	// Raises says that the epoch is one above the transaction's (KIP-890), which identifies the marker.
	Raises bool
	// Overrides skips the check of the coordinator epoch, for a coordinator that knows itself to be the current one.
	Overrides bool
	// Retried says that the sender repeats the marker until it is acknowledged, and only then ends the producer's next transaction.
	Retried   bool
	Timestamp int64
	Hanging   *Hanging // nil: whatever is open ends
}

// Hanging restricts a marker to the transaction that was found hanging, as long as its producer has not taken it up again.
type Hanging struct {
	First    int64 // offset
	IdleFrom int64 // the log end offset before the coordinator was asked
}

// SubmitMarker is Submit for a marker; it sets a's header, and a completes below the high watermark. A marker is appended even where
// nothing is open, because it voids tickets. Only the repetition of one that Raises or is Retried completes as a duplicate. Further
// error: ErrCoordinatorFenced, and for a Hanging that no longer holds ErrOpenTransaction.
func (sh *Shard) SubmitMarker(a *Append, m *Marker) error {
	a.RequireHighWatermark = true
	a.Header = m.Header()
	return sh.Submit(a, m)
}

// Header returns the header of the marker's append.
func (m *Marker) Header() model.AppendHeader {
	return model.AppendHeader{Kind: model.KindControl, Flags: model.FlagControl | model.FlagTransactional,
		BaseTimestamp: m.Timestamp, MaxTimestamp: m.Timestamp,
		ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch, BaseSequence: -1, LastSequence: -1}
}

// SizeBound implements Encoder.
func (*Marker) SizeBound() int { return model.SizeBound(1, model.MarkerPayloadBytes) }

// EncodeAppend implements Encoder.
func (m *Marker) EncodeAppend(b *model.Builder, offset int64) error {
	b.AddMarker(offset, m.Marker)
	return nil
}

// replicatesMarkerLocked reports whether the coordinator of m still waits for the producer's last marker: this leader has written it,
// and it is above the high watermark, so it was never acknowledged. A second marker would begin the wait again at the log end, and
// behind a slow follower the transaction would never end.
func (sh *Shard) replicatesMarkerLocked(p *producerState, m *Marker) bool {
	_, open := sh.transactions.find(m.ProducerID)
	waits := p.marker.offset >= max(sh.epochStart.Load(), sh.highWatermark.Load())
	return waits && !open && m.CoordinatorEpoch == p.marker.CoordinatorEpoch
}

// checkMarkerLocked returns the append that a marker repeats, or why it is refused.
func (sh *Shard) checkMarkerLocked(m *Marker) (*producerBatch, error) {
	p := sh.producers.byID[m.ProducerID]
	if h := m.Hanging; h != nil {
		first, open := sh.transactions.firstOf[m.ProducerID]
		if !open || first != h.First || p != nil && len(p.batches) > 0 && p.batches[len(p.batches)-1].lastOffset >= h.IdleFrom {
			return nil, fmt.Errorf("%w: that of producer %d from offset %d does not hang", ErrOpenTransaction, m.ProducerID, h.First)
		}
	}
	if p != nil && p.marker != nil {
		last := p.marker
		if m.CoordinatorEpoch < last.CoordinatorEpoch && !m.Overrides {
			return nil, fmt.Errorf("%w: epoch %d, newest %d", ErrCoordinatorFenced, m.CoordinatorEpoch, last.CoordinatorEpoch)
		}
		if m.ProducerEpoch == last.epoch && m.Commit == last.Commit && (m.Raises || m.Retried && sh.replicatesMarkerLocked(p, m)) {
			return &producerBatch{baseOffset: last.offset, lastOffset: last.offset, maxTimestamp: m.Timestamp}, nil
		}
	}
	i, open := sh.transactions.find(m.ProducerID)
	if m.ProducerEpoch < p.newestEpoch() || open && m.Raises && m.ProducerEpoch <= sh.transactions.open[i].epoch {
		return nil, fencedProducer(m.ProducerID, m.ProducerEpoch, p.newestEpoch())
	}
	return nil, nil
}
