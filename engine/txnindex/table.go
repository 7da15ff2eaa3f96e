package txnindex

import (
	"cmp"
	"math"
	"slices"

	"millrace/engine/model"
)

const (
	// endingMax limits the transactions whose markers wait for the high watermark. Only a scan of the whole log reaches the
	// limit.
	endingMax = 1 << 16
	// anchorOffsets is the minimum distance between anchors: committed transactions that are kept only as points from which a
	// truncation can replay the log.
	anchorOffsets = 1 << 16
)

// transaction is one producer's run of transactional appends in a shard.
type transaction struct {
	producer int64
	first    int64
	marker   int64 // the marker's offset; marker and stableAfter are 0 while the transaction is open
	// stableAfter is the first offset of the oldest transaction that was open after the marker, or else the next offset.
	stableAfter int64
	started     int64 // the TransactionStarted of its first append
	epoch       int16
	aborted     bool
}

// transactionTable holds a shard's transactions. It has no lock of its own; its owner guards it.
type transactionTable struct {
	open    []transaction   // ordered by first offset
	firstOf map[int64]int64 // the first offset of each open transaction, by producer id
	ending  []transaction   // those whose marker is not yet below the high watermark, in marker order
	ended   []transaction   // aborted transactions and anchors that are not archived, in marker order

	// forgottenEnd is the offset after the last marker of a transaction that is in none of the lists.
	forgottenEnd int64

	// summaries are what readers have learned about blocks of ended transactions, by the offset after the preceding block.
	summaries map[int64]blockSummary
}

func byFirst(t transaction, offset int64) int  { return cmp.Compare(t.first, offset) }
func byMarker(t transaction, offset int64) int { return cmp.Compare(t.marker, offset) }

// fromMarker returns the index of the first transaction whose marker is at or above offset.
func fromMarker(list []transaction, offset int64) int {
	i, _ := slices.BinarySearchFunc(list, offset, byMarker)
	return i
}

// find returns the index of a producer's open transaction.
func (t *transactionTable) find(producer int64) (int, bool) {
	if first, ok := t.firstOf[producer]; ok {
		return slices.BinarySearchFunc(t.open, first, byFirst)
	}
	return 0, false
}

// apply updates the table for an append. An append that compaction has emptied opens no transaction, since its marker may have
// been removed.
func (t *transactionTable) apply(h *model.AppendHeader, stored []byte) {
	if h.Flags&model.FlagTransactional == 0 {
		return
	}

	i, open := t.find(h.ProducerID)
	switch {
	case h.Kind == model.KindData && !open:
		t.reopen(transaction{producer: h.ProducerID, first: h.BaseOffset, started: h.TransactionStarted, epoch: h.ProducerEpoch})
	case h.Kind == model.KindControl && open:
		if m, err := model.ParseMarker(stored); err == nil {
			t.end(i, h.BaseOffset, !m.Commit)
		}
	}
}

// reopen makes x its producer's open transaction, unless an older one is already open.
func (t *transactionTable) reopen(x transaction) {
	if i, ok := t.find(x.producer); ok {
		if t.open[i].first <= x.first {
			return
		}
		t.open = slices.Delete(t.open, i, i+1)
	}

	if t.firstOf == nil {
		t.firstOf = map[int64]int64{}
	}
	i, _ := slices.BinarySearchFunc(t.open, x.first, byFirst)
	t.open = slices.Insert(t.open, i, transaction{producer: x.producer, first: x.first, started: x.started, epoch: x.epoch})
	t.firstOf[x.producer] = x.first
}

// end moves the transaction t.open[i] to t.ending, for its marker at the given offset. Beyond endingMax, the older half of t.ending is
// completed without waiting for the high watermark.
func (t *transactionTable) end(i int, marker int64, aborted bool) {
	x := t.open[i]
	t.open = slices.Delete(t.open, i, i+1)
	delete(t.firstOf, x.producer)

	x.marker = marker
	x.aborted = aborted
	x.stableAfter = marker + 1
	if len(t.open) > 0 {
		x.stableAfter = t.open[0].first
	}

	t.ending = append(t.ending, x)
	if len(t.ending) > endingMax {
		t.completeBelow(t.ending[endingMax/2].marker)
	}
}

// completeBelow completes the ending transactions whose markers are below the new high watermark.
func (t *transactionTable) completeBelow(high int64) {
	n := fromMarker(t.ending, high)
	for _, x := range t.ending[:n] {
		anchor := len(t.ended) == 0 || x.marker-t.ended[len(t.ended)-1].marker >= anchorOffsets
		if x.aborted || anchor {
			t.ended = append(t.ended, x)
		} else {
			t.forgottenEnd = x.marker + 1
		}
	}
	t.ending = slices.Delete(t.ending, 0, n)
}

// firstUnstable returns the first offset of the oldest transaction that is open or ending, or math.MaxInt64. Those that
// begin after the first ending marker do not matter, since the high watermark is below them.
func (t *transactionTable) firstUnstable() int64 {
	switch {
	case len(t.ending) > 0:
		return min(t.ending[0].first, t.ending[0].stableAfter)
	case len(t.open) > 0:
		return t.open[0].first
	}
	return math.MaxInt64
}

// rewind undoes the appends from end on. Transactions that begin there are removed, and those that only end there are open
// again. It returns the entries that it removed from ended. The caller must reopen transactions that the table has forgotten.
func (t *transactionTable) rewind(end int64) (removed []transaction) {
	i, _ := slices.BinarySearchFunc(t.open, end, byFirst)
	for _, x := range t.open[i:] {
		delete(t.firstOf, x.producer)
	}
	t.open = t.open[:i]
	t.summaries = nil

	endedKept := fromMarker(t.ended, end)
	endingKept := fromMarker(t.ending, end)
	removed = slices.Clone(t.ended[endedKept:])
	for _, x := range slices.Concat(removed, t.ending[endingKept:]) {
		if x.first < end { //rule: truncation reopens transactions; off: false
			t.reopen(x)
		}
	}

	t.ended = t.ended[:endedKept]
	t.ending = t.ending[:endingKept]
	t.forgottenEnd = min(t.forgottenEnd, end)
	return removed
}

// ReplayStart returns a lower bound on the first offset of any transaction that was open at end.
func (t *transactionTable) ReplayStart(end int64) int64 {
	if i := fromMarker(t.ended, end); i > 0 {
		return t.ended[i-1].stableAfter
	}
	return 0
}
