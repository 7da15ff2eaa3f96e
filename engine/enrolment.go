package engine

import (
	"fmt"

	"millrace/engine/model"
	"millrace/engine/txnindex"
)

// Ticket permits an append to open a transaction. It is obtained before asking the coordinator whether the shard is part of the
// transaction, and becomes invalid once the shard has a later marker of the producer. This keeps a delayed batch from opening a
// transaction that no coordinator will end.
type Ticket struct {
	// FromZero requires an unknown producer to begin with sequence 0, as KIP-890 clients do.
	FromZero bool
	// Started becomes the TransactionStarted of the append.
	Started int64

	table       *producerLog
	leaderEpoch int32
	markers     uint64
}

// StartTime returns Started, or 0 if t is nil.
func (t *Ticket) StartTime() int64 {
	if t == nil {
		return 0
	}
	return t.Started
}

// Ticket returns a ticket that is valid in a leader epoch, until its producer gets a marker.
func (l *producerLog) Ticket(leaderEpoch int32) Ticket {
	return Ticket{table: l, leaderEpoch: leaderEpoch, markers: l.markers}
}

// Leadership is what the checks of transactions need to know of the leader's log.
type Leadership struct {
	Epoch         int32
	EpochStart    int64 // the log end at which this leadership began
	HighWatermark int64
	LastUnread    int64 // the highest offset at which records begin that could not be replayed, or 0
}

// InTransaction reports whether a batch is transactional, or its producer has a transaction open. Only then does it need
// CheckTransaction.
func (l *producerLog) InTransaction(h *model.AppendHeader) bool {
	if h.Flags&model.FlagTransactional != 0 {
		return true
	}
	_, open := l.transactions.FirstOf(h.ProducerID)
	return open
}

// CheckTransaction checks a batch against the state of its producer's transaction.
func (l *producerLog) CheckTransaction(h *model.AppendHeader, ticket *Ticket, lead Leadership) error {
	x, open := l.transactions.OpenOf(h.ProducerID)
	transactional := h.Flags&model.FlagTransactional != 0
	p := l.byID[h.ProducerID]
	sameEpoch := open && transactional && x.ProducerEpoch == h.ProducerEpoch
	switch {
	case sameEpoch && !lead.inherited(x, p):
		return nil
	case h.ProducerEpoch < p.newestEpoch():
		return fencedProducer(h.ProducerID, h.ProducerEpoch, p.newestEpoch())
	case transactional && !l.ticketValid(ticket, p, lead):
		return ErrNotEnrolled
	case sameEpoch && !lead.isOther(x, h.ProducerEpoch, ticket.Started):
		return nil
	case open:
		return fmt.Errorf("%w: producer %d, from offset %d", ErrOpenTransaction, h.ProducerID, x.First)
	case ticket.FromZero && h.BaseSequence != 0 && (p == nil || len(p.batches) == 0):
		return fmt.Errorf("%w: producer %d begins with sequence %d", ErrOutOfOrderSequence, h.ProducerID, h.BaseSequence)
	}
	return nil
}

// inherited reports whether the next batch of the open transaction x needs a ticket again: its producer p reuses its epoch,
// and has not written since this leadership began. The log may have lost a marker then, and p may be in a later transaction.
func (lead Leadership) inherited(x txnindex.Open, p *producerState) bool {
	start := lead.EpochStart
	return x.Started != 0 && x.First < start &&
		!p.wroteFrom(start) //rule: a new leader verifies open transactions; off: false
}

// wroteFrom reports whether the producer has a batch that ends at or above an offset. p may be nil.
func (p *producerState) wroteFrom(offset int64) bool {
	return p != nil && len(p.batches) > 0 && p.batches[len(p.batches)-1].lastOffset >= offset
}

// isOther reports whether the open transaction x is known not to be the one that the coordinator names by its producer epoch
// and start time. A start time of 0 names none.
func (lead Leadership) isOther(x txnindex.Open, epoch int16, started int64) bool {
	if started == 0 || lead.unreadAfter(x.First) {
		return false
	}
	return x.ProducerEpoch != epoch || (x.Started != 0 && x.Started != started)
}

// unreadAfter reports whether the derived state lacks records after an offset. A transaction that seems open from that offset may
// have ended there, and the next one begun.
func (lead Leadership) unreadAfter(offset int64) bool { return lead.LastUnread > offset }

// ticketValid reports whether ticket was issued by this shard in its current leader epoch, after p's last marker.
func (l *producerLog) ticketValid(ticket *Ticket, p *producerState, lead Leadership) bool {
	return ticket != nil && ticket.table == l && ticket.leaderEpoch == lead.Epoch &&
		ticket.markers >= l.lastMarker(p) //rule: markers void tickets; off: true
}

// Marker ends a producer's transaction in a shard.
type Marker struct {
	model.Marker
	ProducerID    int64
	ProducerEpoch int16
	// Raises means that ProducerEpoch is one above the transaction's epoch (KIP-890), which identifies the marker uniquely.
	Raises bool
	// Overrides skips the coordinator epoch check. It is for a coordinator that is known to be the current one.
	Overrides bool
	// Retried means that the sender repeats the marker until it is acknowledged, and ends the producer's next transaction only
	// after that.
	Retried   bool
	Timestamp int64
	// Started is the coordinator's start time of the transaction. Without it or Hanging, the marker ends whichever one is open.
	Started int64
	Hanging *Hanging
}

// transactionEpoch returns the producer epoch of the records that the marker is about.
func (m *Marker) transactionEpoch() int16 {
	if m.Raises {
		return m.ProducerEpoch - 1
	}
	return m.ProducerEpoch
}

// Hanging restricts a marker to the transaction that was found hanging, provided that its producer has not written since.
type Hanging struct {
	First    int64 // the transaction's first offset
	IdleFrom int64 // the log end offset before the coordinator was asked
}

// Header returns the header of the marker's append.
func (m *Marker) Header() model.AppendHeader {
	return model.AppendHeader{Kind: model.KindControl, Flags: model.FlagControl | model.FlagTransactional,
		BaseTimestamp: m.Timestamp, MaxTimestamp: m.Timestamp,
		ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch, BaseSequence: -1, LastSequence: -1}
}

// SizeBound implements engine.Encoder.
func (*Marker) SizeBound() int { return model.SizeBound(1, model.MarkerPayloadBytes) }

// EncodeAppend implements engine.Encoder.
func (m *Marker) EncodeAppend(b *model.Builder, offset int64) error {
	b.AddMarker(offset, m.Marker)
	return nil
}

// replicatesMarker reports whether the coordinator of m still waits for the producer's last marker: this leader has written it,
// and it is above the high watermark, so it was never acknowledged. A second marker would begin the wait again at the log end, and
// behind a slow follower the transaction would never end.
func (l *producerLog) replicatesMarker(p *producerState, m *Marker, lead Leadership) bool {
	_, open := l.transactions.FirstOf(m.ProducerID)
	waits := p.marker.offset >= max(lead.EpochStart, lead.HighWatermark)
	return waits && !open && m.CoordinatorEpoch == p.marker.CoordinatorEpoch
}

// CheckMarker returns the earlier append of which m is a duplicate, if any, or the reason to refuse m.
func (l *producerLog) CheckMarker(m *Marker, lead Leadership) (*producerBatch, error) {
	p := l.byID[m.ProducerID]
	if h := m.Hanging; h != nil {
		first, open := l.transactions.FirstOf(m.ProducerID)
		if !open || first != h.First || p.wroteFrom(h.IdleFrom) || lead.unreadAfter(first) {
			return nil, fmt.Errorf("%w: the transaction of producer %d from offset %d is not hanging",
				ErrOpenTransaction, m.ProducerID, h.First)
		}
	}
	if p != nil && p.marker != nil {
		last := p.marker
		if m.CoordinatorEpoch < last.CoordinatorEpoch && !m.Overrides {
			return nil, fmt.Errorf("%w: epoch %d, newest %d", ErrCoordinatorFenced, m.CoordinatorEpoch, last.CoordinatorEpoch)
		}
		if m.ProducerEpoch == last.epoch && m.Commit == last.Commit && (m.Raises || m.Retried && l.replicatesMarker(p, m, lead)) {
			return &producerBatch{baseOffset: last.offset, lastOffset: last.offset, maxTimestamp: m.Timestamp}, nil
		}
	}
	x, open := l.transactions.OpenOf(m.ProducerID)
	if m.ProducerEpoch < p.newestEpoch() || open && m.Raises && m.ProducerEpoch <= x.ProducerEpoch {
		return nil, fencedProducer(m.ProducerID, m.ProducerEpoch, p.newestEpoch())
	}
	if open &&
		//rule: a marker ends only its own transaction; off: false
		lead.isOther(x, m.transactionEpoch(), m.Started) {
		return nil, fmt.Errorf("%w: producer %d, from offset %d", ErrOpenTransaction, m.ProducerID, x.First)
	}
	return nil, nil
}
