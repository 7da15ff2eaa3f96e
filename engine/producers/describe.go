package producers

import "cmp"

// CoordinatorEpoch returns the coordinator epoch of a producer's last marker, or -1.
func (l *Table) CoordinatorEpoch(producerID int64) int32 {
	if p := l.byID[producerID]; p != nil && p.marker != nil {
		return p.marker.CoordinatorEpoch
	}
	return -1
}

// Description describes a producer for DescribeProducers. A field is -1 if it does not apply.
type Description struct {
	ID            int64
	Epoch         int16
	LastSequence  int32
	LastTimestamp int64 // of its last batch in this epoch, or else of its marker, in milliseconds
	LastOffset    int64

	CoordinatorEpoch int32 // from its last marker
	TransactionStart int64 // first offset of its open transaction
}

// Describe lists the producers, least recently active first.
func (l *Table) Describe() []Description {
	out := make([]Description, 0, len(l.byID))
	for p := l.head; p != nil; p = p.next {
		d := Description{
			ID:               p.id,
			Epoch:            p.newestEpoch(),
			LastSequence:     -1,
			LastTimestamp:    -1,
			LastOffset:       -1,
			CoordinatorEpoch: -1,
			TransactionStart: -1,
		}

		if p.marker != nil {
			d.CoordinatorEpoch = p.marker.CoordinatorEpoch
			d.LastTimestamp = p.seen
		}
		if first, open := l.transactions.FirstOf(p.id); open {
			d.TransactionStart = first
		}
		// The batches are of p.epoch, and no longer count once a marker has raised the epoch.
		if n := len(p.batches); n > 0 && d.Epoch == p.epoch {
			last := p.batches[n-1]
			d.LastSequence = last.lastSequence
			d.LastTimestamp = last.maxTimestamp
			d.LastOffset = last.lastOffset
		}
		out = append(out, d)
	}
	return out
}

// TransactionBegan returns when a producer's latest transaction began, in milliseconds. After a restart that may be the time of a
// later batch.
func (l *Table) TransactionBegan(producerID int64) (millis int64, known bool) {
	p := l.byID[producerID]
	if p == nil {
		return 0, false
	}
	return cmp.Or(p.opened, p.seen), true
}

// Recent sums up the batches of a producer whose retries are recognized.
type Recent struct {
	ID                          int64
	Epoch                       int16
	Batches                     int
	FirstOffset, LastOffset     int64
	FirstSequence, LastSequence int32
}

// Cursor is the place of a scan. The zero value is the beginning.
type Cursor struct {
	at   *state // visited last; the scan resumes after it unless it has written since
	seen int64  // at.seen at the time of the visit
}

// Scan passes up to most producers, and visits those that have batches. The table may change between calls, so a producer may be
// visited more than once.
func (l *Table) Scan(c *Cursor, most int, visit func(Recent)) (done bool) {
	p := l.head
	if c.at != nil && l.byID[c.at.id] == c.at && c.at.seen == c.seen {
		p = c.at.next
	}

	for n := 0; n < most && p != nil; n++ {
		*c = Cursor{at: p, seen: p.seen}
		if len(p.batches) > 0 {
			first, last := &p.batches[0], &p.batches[len(p.batches)-1]
			visit(Recent{
				ID: p.id, Epoch: p.epoch, Batches: len(p.batches),
				FirstOffset: first.baseOffset, LastOffset: last.lastOffset,
				FirstSequence: first.baseSequence, LastSequence: last.lastSequence,
			})
		}
		p = p.next
	}
	return p == nil
}
