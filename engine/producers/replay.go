package producers

import (
	"slices"

	"millrace/engine/logstate"
	"millrace/engine/model"
)

// Replay derives the batches of producers from a log beside the table that is in use. No budget counts it. The zero value is ready.
type Replay struct{ producers stateSet }

// Apply takes the log's next append, which must not be a marker.
func (r *Replay) Apply(h *model.AppendHeader) {
	r.producers.apply(logstate.Append{Header: h}, nil)
}

// CatchUp corrects the producers of which a replay has found later batches, and reports each. It adds no producer, and leaves those
// without batches alone.
func (l *Table) CatchUp(r *Replay, corrected func(producerID, lastOffset int64)) {
	for found := r.producers.head; found != nil; found = found.next {
		p := l.byID[found.id]
		if p == nil || len(p.batches) == 0 || len(found.batches) == 0 {
			continue
		}

		known := p.batches[len(p.batches)-1].lastOffset
		replayed := found.batches[len(found.batches)-1].lastOffset
		if known < replayed {
			corrected(p.id, replayed)
			p.epoch = found.epoch
			p.batches = slices.Clone(found.batches)
			l.mark(p)
		}
	}
}
