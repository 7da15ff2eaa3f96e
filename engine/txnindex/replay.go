package txnindex

import "millrace/engine/model"

// Replay derives transactions from a log beside the Index that is in use. It belongs to one goroutine. The zero value is ready.
type Replay struct{ transactionTable }

// Apply takes the log's next append.
func (r *Replay) Apply(h *model.AppendHeader, stored []byte) { r.apply(h, stored) }

// TrackOpen is Apply for a caller that asks only which transactions are open. It keeps no others.
func (r *Replay) TrackOpen(h *model.AppendHeader, stored []byte) {
	r.apply(h, stored)
	r.ending = r.ending[:0]
}

// Skip passes the offsets [base, end), which cannot be read, and returns the offset from which outcomes are unknown. The open
// transactions are forgotten, since each may have ended there. Left open, one would hold back the last stable offset, or take the
// outcome of its producer's next transaction.
func (r *Replay) Skip(base, end int64) (unknownFrom int64) { return r.skip(base, end) }

func (t *transactionTable) skip(base, end int64) (unknownFrom int64) {
	first, open := t.OldestOpen()
	if !open {
		return base
	}

	t.open = nil
	t.firstOf = nil
	t.forgottenEnd = max(t.forgottenEnd, end)
	return first
}
