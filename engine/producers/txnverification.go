package producers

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

	table       *Table
	leaderEpoch int32
	markers     uint64 // the table's count of markers when the ticket was issued
}

// StartTime returns Started, or 0 if t is nil.
func (t *Ticket) StartTime() int64 {
	if t == nil {
		return 0
	}
	return t.Started
}

// Ticket returns a ticket that is valid in a leader epoch, until its producer gets a marker.
func (l *Table) Ticket(leaderEpoch int32) Ticket {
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
func (l *Table) InTransaction(h *model.AppendHeader) bool {
	if h.Flags&model.FlagTransactional != 0 {
		return true
	}
	_, open := l.transactions.FirstOf(h.ProducerID)
	return open
}

// CheckTransaction checks a batch against the state of its producer's transaction. ticket may be nil; ErrNotEnrolled then tells the
// caller to get one, and to ask the coordinator.
func (l *Table) CheckTransaction(h *model.AppendHeader, ticket *Ticket, lead Leadership) error {
	x, open := l.transactions.OpenOf(h.ProducerID)
	transactional := h.Flags&model.FlagTransactional != 0
	p := l.byID[h.ProducerID]
	sameEpoch := open && transactional && x.ProducerEpoch == h.ProducerEpoch

	switch {
	case sameEpoch && !lead.inherited(x, p):
		return nil // The batch continues the open transaction.
	case h.ProducerEpoch < p.newestEpoch():
		return fencedProducer(h.ProducerID, h.ProducerEpoch, p.newestEpoch())
	case transactional && !l.ticketValid(ticket, p, lead):
		return ErrNotEnrolled
	case sameEpoch && !lead.isOther(x, h.ProducerEpoch, ticket.Started):
		return nil // The coordinator's answer fits the inherited transaction.
	case open:
		return fmt.Errorf("%w: producer %d, from offset %d", ErrOpenTransaction, h.ProducerID, x.First)
	case ticket.FromZero && h.BaseSequence != 0 && (p == nil || len(p.batches) == 0):
		return fmt.Errorf("%w: producer %d begins with sequence %d", ErrOutOfOrderSequence, h.ProducerID, h.BaseSequence)
	}
	return nil
}

// inherited reports whether the next batch of the open transaction x needs a ticket again: its producer p reuses its epoch,
// and has not written since this leadership began. The log may have lost a marker then, and p may be in a later transaction.
func (lead Leadership) inherited(x txnindex.Open, p *state) bool {
	if x.Started == 0 || x.First >= lead.EpochStart {
		return false
	}
	return !p.wroteFrom(lead.EpochStart) //rule: a new leader verifies open transactions; off: false
}

// wroteFrom reports whether the producer has a batch that ends at or above an offset. p may be nil.
func (p *state) wroteFrom(offset int64) bool {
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
func (l *Table) ticketValid(ticket *Ticket, p *state, lead Leadership) bool {
	if ticket == nil || ticket.table != l || ticket.leaderEpoch != lead.Epoch {
		return false
	}
	return ticket.markers >= l.lastMarker(p) //rule: markers void tickets; off: true
}
