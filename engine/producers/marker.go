package producers

import (
	"fmt"

	"millrace/engine/model"
)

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
	return model.AppendHeader{
		Kind:          model.KindControl,
		Flags:         model.FlagControl | model.FlagTransactional,
		BaseTimestamp: m.Timestamp,
		MaxTimestamp:  m.Timestamp,
		ProducerID:    m.ProducerID,
		ProducerEpoch: m.ProducerEpoch,
		BaseSequence:  -1,
		LastSequence:  -1,
	}
}

// SizeBound implements engine.Encoder.
func (*Marker) SizeBound() int { return model.SizeBound(1, model.MarkerPayloadBytes) }

// EncodeAppend implements engine.Encoder.
func (m *Marker) EncodeAppend(b *model.Builder, offset int64) error {
	b.AddMarker(offset, m.Marker)
	return nil
}

// CheckMarker returns the earlier append of which m is a duplicate, if any, or the reason to refuse m.
func (l *Table) CheckMarker(m *Marker, lead Leadership) (*Batch, error) {
	p := l.byID[m.ProducerID]
	// A transaction is not known to hang if records after its start could not be replayed, since its marker may be among them.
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

		// An equal marker need not be a duplicate: a producer that keeps its epoch ends many transactions with equal markers.
		equal := m.ProducerEpoch == last.epoch && m.Commit == last.Commit
		retry := equal && m.Retried && l.replicatesMarker(p, m, lead)
		if retry || (equal && m.Raises) {
			return &Batch{baseOffset: last.offset, lastOffset: last.offset, maxTimestamp: m.Timestamp}, nil
		}
	}

	x, open := l.transactions.OpenOf(m.ProducerID)
	forEarlierTransaction := open && m.Raises && m.ProducerEpoch <= x.ProducerEpoch
	if m.ProducerEpoch < p.newestEpoch() || forEarlierTransaction {
		return nil, fencedProducer(m.ProducerID, m.ProducerEpoch, p.newestEpoch())
	}

	//rule: a marker ends only its own transaction; off: false
	anotherIsOpen := open && lead.isOther(x, m.transactionEpoch(), m.Started)
	if anotherIsOpen {
		return nil, fmt.Errorf("%w: producer %d, from offset %d", ErrOpenTransaction, m.ProducerID, x.First)
	}
	return nil, nil
}

// replicatesMarker reports whether the coordinator of m still waits for the producer's last marker: this leader has written it,
// and it is above the high watermark, so it was never acknowledged. A second marker would begin the wait again at the log end, and
// behind a slow follower the transaction would never end.
func (l *Table) replicatesMarker(p *state, m *Marker, lead Leadership) bool {
	_, open := l.transactions.FirstOf(m.ProducerID)
	waits := p.marker.offset >= max(lead.EpochStart, lead.HighWatermark)
	return waits && !open && m.CoordinatorEpoch == p.marker.CoordinatorEpoch
}
