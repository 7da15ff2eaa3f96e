package rewrite

import (
	"cmp"
	"slices"

	"millrace/engine/model"
)

// transactions is a job's state of the transactions in its segments. It is carried from group to group.
type transactions struct {
	aborted  map[int64][]model.Aborted // by producer, in log order
	retained map[int64]bool            // producers with a retained record since their last marker
}

func newTransactions(aborted []model.Aborted) transactions {
	t := transactions{aborted: map[int64][]model.Aborted{}, retained: map[int64]bool{}}
	for _, a := range aborted {
		t.aborted[a.ProducerID] = append(t.aborted[a.ProducerID], a)
	}
	return t
}

// isAborted reports whether an append's records belong to an aborted transaction. Such records are removed at once, and
// supersede nothing.
func (t *transactions) isAborted(h *model.AppendHeader) bool {
	if h.Flags&model.FlagTransactional == 0 {
		return false
	}

	list := t.aborted[h.ProducerID]
	i, _ := slices.BinarySearchFunc(list, h.BaseOffset, func(a model.Aborted, offset int64) int { return cmp.Compare(a.Last, offset) })
	return i < len(list) && list[i].First <= h.LastOffset
}

// judgeMarker keeps a marker while its transaction has records or is listed as aborted, because a client that is told of an
// aborted range skips the producer's records until it sees the marker. After that the marker is treated like a tombstone, so
// that a reader or replica that already has the records still learns the outcome.
func (p *cleanPass) judgeMarker(h *model.AppendHeader) verdict {
	//rule: compaction keeps the markers of kept records; off: false
	hasRecords := p.transactions.retained[h.ProducerID] || p.transactions.isAborted(h)
	needed := hasRecords || h.LastOffset >= p.result.End
	delete(p.transactions.retained, h.ProducerID)

	if !needed && p.filter.expired(h) {
		return verdict{}
	}
	return verdict{kept: 1, tombstones: !needed}
}
