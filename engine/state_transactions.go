package engine

import (
	"errors"
	"math"
	"time"

	"millrace/engine/logstate"
	"millrace/engine/model"
	"millrace/engine/txnindex"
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
	if sh.transactions.StableBound() == math.MaxInt64 {
		return nil
	}

	now := sh.store.nowMillis()
	sh.mu.Lock()
	defer sh.mu.Unlock()
	for _, x := range sh.transactions.AllOpen() {
		open := withoutAge(x)
		if began, known := sh.producers.TransactionBegan(x.ProducerID); known {
			open.Age = time.Duration(max(now-began, 0)) * time.Millisecond
		}
		list = append(list, open)
	}
	return list
}

// TransactionOf returns a producer's open transaction, without its age.
func (sh *Shard) TransactionOf(producer int64) (_ OpenTransaction, open bool) {
	x, open := sh.transactions.Lookup(producer)
	return withoutAge(x), open
}

func withoutAge(x txnindex.Open) OpenTransaction {
	return OpenTransaction{ProducerID: x.ProducerID, ProducerEpoch: x.ProducerEpoch, First: x.First, Started: x.Started}
}

// AppendAborted appends to dst the aborted transactions that overlap the offsets [from, upTo), in marker order. upTo must not
// exceed the last stable offset. If more than abortedPerRead transactions end in the range, it is shortened to [from, end),
// which is never empty, and the caller must not read past end. If block is false, AppendAborted may fail with ErrNeedsLoad, and
// allocates only to grow dst and to summarize a block for the first time. It returns ErrCorrupt where the outcome of a transaction
// may lie in records that the shard has not replayed.
func (sh *Shard) AppendAborted(dst []model.Aborted, from, upTo int64, block bool) (_ []model.Aborted, end int64, err error) {
	if known := sh.outcomesKnownUntil(from, upTo); known < upTo {
		upTo = known
		if upTo == from {
			return dst, upTo, errUnknownOutcome
		}
	}

	list, end, err := sh.transactions.Aborted(dst, from, upTo, abortedPerRead, block)
	if errors.Is(err, ErrStorage) { // A move or a deletion takes the archive away under a reader.
		if moved := sh.Current(); moved != sh {
			return moved.AppendAborted(dst, from, upTo, block)
		}
		if sh.deleted.Load() {
			err = ErrShardDeleted
		}
	}
	return list, end, err
}

// abortedPerRead limits the number of aborted transactions that end within the range of one read.
const abortedPerRead = 256

func openTransactions(sh *Shard) logstate.State {
	sh.transactions.Reset()
	return &sh.transactions
}
