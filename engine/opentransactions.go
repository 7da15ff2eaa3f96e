package engine

import (
	"cmp"
	"math"
	"time"
)

// OpenTransaction is a transaction that has records in a shard and no marker.
type OpenTransaction struct {
	ProducerID    int64
	ProducerEpoch int16
	First         int64 // the transaction's first offset
	Started       int64 // see model.AppendHeader.TransactionStarted
	// Age is measured by the broker's clock, never by record timestamps. After a restart it may count from a later batch than
	// the first.
	Age time.Duration
}

// OpenTransactions lists the open transactions in order of first offset. It takes no lock if there are none.
func (sh *Shard) OpenTransactions() (list []OpenTransaction) {
	if sh.transactions.stable.Load() == math.MaxInt64 {
		return nil
	}
	now := sh.store.nowMillis()
	sh.mu.Lock()
	defer sh.mu.Unlock()
	for _, x := range sh.transactions.open {
		open := x.asOpen()
		if p := sh.producers.byID[x.producer]; p != nil {
			open.Age = time.Duration(max(now-cmp.Or(p.opened, p.seen), 0)) * time.Millisecond
		}
		list = append(list, open)
	}
	return list
}

// TransactionOf returns a producer's open transaction, without its age.
func (sh *Shard) TransactionOf(producer int64) (_ OpenTransaction, open bool) {
	l := &sh.transactions
	l.mu.Lock()
	defer l.mu.Unlock()
	i, open := l.find(producer)
	if !open {
		return OpenTransaction{}, false
	}
	return l.open[i].asOpen(), true
}

func (x transaction) asOpen() OpenTransaction {
	return OpenTransaction{ProducerID: x.producer, ProducerEpoch: x.epoch, First: x.first, Started: x.started}
}
