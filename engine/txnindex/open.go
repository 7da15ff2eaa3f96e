package txnindex

import "maps"

// Open describes a transaction that has records and no marker.
type Open struct {
	ProducerID    int64
	First         int64 // its first offset
	Started       int64 // see model.AppendHeader.TransactionStarted
	ProducerEpoch int16
}

func (x *transaction) asOpen() Open {
	return Open{ProducerID: x.producer, ProducerEpoch: x.epoch, First: x.first, Started: x.started}
}

// OpenOf returns a producer's open transaction.
func (t *transactionTable) OpenOf(producer int64) (_ Open, open bool) {
	i, open := t.find(producer)
	if !open {
		return Open{}, false
	}
	return t.open[i].asOpen(), true
}

// FirstOf returns the first offset of a producer's open transaction. It is cheaper than OpenOf.
func (t *transactionTable) FirstOf(producer int64) (first int64, open bool) {
	first, open = t.firstOf[producer]
	return first, open
}

// FirstOffsets returns a copy of the first offsets of all open transactions, by producer.
func (t *transactionTable) FirstOffsets() map[int64]int64 { return maps.Clone(t.firstOf) }

// OldestOpen returns the lowest first offset of an open transaction.
func (t *transactionTable) OldestOpen() (first int64, open bool) {
	if len(t.open) == 0 {
		return 0, false
	}
	return t.open[0].first, true
}

// AllOpen returns a copy of the open transactions, in order of first offset.
func (t *transactionTable) AllOpen() (list []Open) {
	for i := range t.open {
		list = append(list, t.open[i].asOpen())
	}
	return list
}

// Used reports whether the log is known to have had any transaction.
func (t *transactionTable) Used() bool {
	return len(t.open)+len(t.ending)+len(t.ended) > 0 || t.forgottenEnd > 0
}
